import RaftoralArchive
import RaftoralBase
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

final class ArchiveUploadTests: ArchivingCluster {
    private var attemptCount: Int {
        Set(requests.filter { $0.kind == .create && $0.name.hasSuffix("/0") }.map(\.name)).count
    }

    private func localImages() -> [String] {
        ((try? leader().disk.list("/data/backup")) ?? []).map { "/data/backup/" + $0 }
    }

    /// The leader cannot read the second part of each image.
    private func damageImages() {
        bucket.didCreate = { [unowned self] name, _ in
            guard name.hasSuffix("/0") else { return }
            try? leader().disk.failNextRead(at: 64 << 10)
        }
    }

    func testImagesThatFailOnTheDiskAreRetriedAfter10SecondsAndLeaveNothing() {
        damageImages()
        startArchivers()
        pass(seconds: 49)
        XCTAssertEqual([attemptCount, names(endingIn: "/0").count], [5, 1])
        bucket.didCreate = { _, _ in }
        writeAndArchive()
        XCTAssertEqual(["/0", "/claim", "/manifest"].map { names(endingIn: $0).count }, [1, 1, 1])
    }

    func testALeaderThatMayNotDeletePausesAfterThreeFailedImages() {
        refuses = { $0.kind == .delete }
        damageImages()
        startArchivers()
        pass(seconds: 60)
        XCTAssertEqual(attemptCount, 3)
        XCTAssertTrue(problems.contains("raftoral archive prune"))
        (refuses, bucket.didCreate) = ({ _ in false }, { _, _ in })
        writeAndArchive()
        XCTAssertEqual(names(endingIn: "/0").count, 1)
    }

    func testAnUploadContinuesWithTheSamePartFor120Seconds() {
        refuses = { $0.kind == .create && $0.name.hasSuffix("/1") }
        startArchivers()
        pass(seconds: 118)
        XCTAssertEqual(attemptCount, 1)
        pass(seconds: 8)
        XCTAssertEqual([attemptCount, localImages().count, names(endingIn: "/0").count], [2, 1, 1])
    }

    /// Holds a creation of the first leader until the second one has made its own image. Returns the numbers of complete images
    /// and of first parts.
    private func overtake(at end: String) throws -> [Int] {
        let first = try leader()
        bucket.holds = { host, name in host == first.loop.host && name.hasSuffix(end) }
        startArchivers()
        waitUntil("the request waits") { !bucket.held.isEmpty }
        let successor = try XCTUnwrap(machines.first { $0 !== first }?.node?.id)
        first.loop.deliver { first.node?.cluster.archiveSource?.transferLeadership(to: successor) }
        writeAndArchive()
        bucket.release()
        pass(seconds: 2)
        return ["/manifest", "/0"].map { names(endingIn: $0).count }
    }

    func testAFormerLeaderDoesNotCompleteAnImageThatWasSwept() { XCTAssertEqual(try overtake(at: "/claim"), [1, 1]) }

    func testAnImageKeepsItsPartsWhileItsManifestIsOnItsWay() { XCTAssertEqual(try overtake(at: "/manifest"), [2, 2]) }

    func testAnImageThatLosesAPartIsReplacedWithinAMinute() throws {
        startArchivers()
        writeAndArchive()
        SimulatedBucket.Client(bucket, on: machines[0].loop).delete(try XCTUnwrap(names(endingIn: "/0").first)) { _ in }
        pass(seconds: 60)
        XCTAssertEqual(attemptCount, 2)
        XCTAssertEqual(names(endingIn: "/manifest").count, 2)
    }

    func testALeaderLooksForTheEndAgainAfter5MinutesWithoutAnUpload() throws {
        startArchivers()
        writeAndArchive()
        let (host, count) = (try leader().loop.host, requests.count)
        refuses = { _ in true }
        func hasLooked() -> Bool { requests[count...].contains { $0.host == host && $0.name.hasSuffix("/floor/") } }
        pass(seconds: 295)
        XCTAssertFalse(hasLooked())
        pass(seconds: 10)
        XCTAssertTrue(hasLooked())
    }
}

final class ArchivePaceTests: ArchivingCluster {
    override var archive: ArchiveConfiguration? {
        var archive = super.archive
        archive?.keepMilliseconds = 30_000
        archive?.pace.logObjectByteCountMax = 1_000
        archive?.pace.logBeforeImageByteCountMin = 1
        return archive
    }

    private func count(_ kind: Request.Kind, in folder: String) -> Int {
        requests.count { $0.kind == kind && $0.name.contains(folder) }
    }

    func testObjectsKeepToTheirSizes() throws {
        startArchivers()
        writeAndArchive()
        for _ in 0..<20 { XCTAssertTrue(machines[0].put("key", String(repeating: "x", count: 300))) }
        writeAndArchive()
        func largestBody(_ isWanted: (String) -> Bool) throws -> Int {
            let codec = ObjectCodec(keys: .plain, location: "")
            return try bucket.objects.filter { isWanted($0.key) }.map { try codec.decode($1, named: $0).body.count }
                .max() ?? 0
        }
        XCTAssertTrue((600...1_000).contains(try largestBody { $0.contains("/log/") }))
        XCTAssertEqual(try largestBody { $0.contains("/image/") && $0.last?.isNumber == true }, 64 << 10)
    }

    func testALogThatOutgrowsTheStoreGetsAnImage() throws {
        startArchivers()
        writeAndArchive()
        let byteCount = try XCTUnwrap(leader().node?.cluster.archiveSource?.storeByteCount)
        var counts: [Int] = []
        for _ in 0..<2 {
            for _ in 0..<byteCount / 800 { XCTAssertTrue(machines[0].put("key", String(repeating: "x", count: 500))) }
            writeAndArchive()
            pass(seconds: 2)
            counts.append(count(.create, in: "/manifest"))
        }
        XCTAssertEqual(counts, [1, 2])
        XCTAssertLessThan(world.now, .seconds(30))
    }

    func testPruningFollowsAnImageDeletesFourAtOnceAndIsRetriedAfterAMinute() {
        refuses = { $0.kind == .delete }
        startArchivers()
        for _ in 0..<120 where count(.delete, in: "/") == 0 { pass(seconds: 1) }
        XCTAssertEqual([count(.create, in: "/manifest"), count(.delete, in: "/")], [3, 4])
        // A further image would also start the pruning.
        refuses = { $0.kind == .create && $0.name.contains("/image/") }
        pass(seconds: 57)
        XCTAssertTrue(problems.contains("cannot prune"))
        pass(seconds: 6)
        XCTAssertFalse(problems.contains("cannot prune"))
        XCTAssertGreaterThan(count(.delete, in: "/log/"), 0)
    }
}

/// The nodes keep no log for the archive, so an outage leaves a gap.
final class ArchiveGapTests: ArchivingCluster {
    override var limits: Limits {
        var limits = super.limits
        (limits.log.segmentByteCount, limits.log.retainedByteCountMax) = (4 << 10, 0)
        return limits
    }

    func testAGapWaits3SecondsForAVoterAndIsReportedForAnHour() {
        startArchivers()
        writeAndArchive()
        for _ in 0..<100 { XCTAssertTrue(machines[0].put("key", String(repeating: "x", count: 500))) }
        pass(seconds: 2)
        XCTAssertEqual(names(endingIn: "/manifest").count, 1)
        pass(seconds: 4)
        XCTAssertTrue(problems.contains("a new gap"))
        for (seconds, isReported): (UInt64, Bool) in [(3_590, true), (10, false)] {
            for machine in machines { machine.loop.pause() }
            pass(seconds: seconds)
            XCTAssertEqual(problems.contains("a new gap"), isReported)
        }
        for machine in machines { machine.loop.resume() }
    }
}
