import RaftoralArchive
import RaftoralBase
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

final class ArchiveHandoverTests: ArchivingCluster {
    override func setUp() {
        super.setUp()
        startArchivers()
        writeAndArchive()
    }

    func testALeaderThatAloneIsCutOffHandsOverToTheNodeThatMayWrite() throws {
        let (first, before, beginning) = (try leader(), term, world.now)
        let fit = try XCTUnwrap(machines.last { $0 !== first })
        refuses = { $0.host == first.loop.host || $0.host != fit.loop.host && $0.kind == .create }
        writeAndArchive()
        XCTAssertTrue((Nanoseconds.seconds(5)..<Nanoseconds.seconds(10)).contains(world.now - beginning))
        pass(seconds: 20)
        XCTAssertTrue(try leader() === fit)
        XCTAssertEqual([Int(term - before), names(endingIn: "manifest").count], [1, 1])
        XCTAssertEqual(problems, "")
    }

    func testTheLeaderStaysWhileTheStoreIsDownForAllAndWhenItReturns() throws {
        let (host, before, count) = (try leader().loop.host, term, requests.count)
        XCTAssertTrue(requests.allSatisfy { $0.host == host || !$0.name.contains("probe") })
        refuses = { _ in true }
        write()
        pass(seconds: 27)
        XCTAssertFalse(problems.contains("s behind"))
        pass(seconds: 5)
        XCTAssertTrue(problems.contains("s behind"))
        XCTAssertEqual(requests[count...].count { $0.host != host }, 32, accuracy: 3)
        refuses = { $0.host == host }
        pass(seconds: 3)
        refuses = { _ in false }
        writeAndArchive()
        pass(seconds: 15)
        XCTAssertEqual(term, before)
    }

    func testALeaderWhoseUploadHangsHandsOverAfter35Seconds() throws {
        let (first, before) = (try leader().loop.host, term)
        bucket.holds = { host, _ in host == first }
        write()
        pass(seconds: 34)
        XCTAssertEqual(term, before)
        pass(seconds: 4)
        XCTAssertEqual(term, before + 1)
        writeAndArchive()
    }

    func testHandoversBecomeRareIfTheStoreTakesOnlyTheTrials() {
        let before = term
        refuses = { $0.kind == .create && $0.name.contains("/log/") }
        write()
        var counts: [UInt64] = []
        for _ in 0..<3 {
            pass(seconds: 60)
            counts.append(term - before)
        }
        XCTAssertEqual(counts, [2, 4, 5])
    }
}
