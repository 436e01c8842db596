import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import XCTest

/// File systems that need room for what takes the place of something else: btrfs, XFS after a copy that shares blocks,
/// a file with holes. There the zeros ahead of the log are no reserve.
final class CopyOnWriteTests: XCTestCase {
    func test_theLogRefusesBatchesAndGoesOnOnceThereIsRoom() throws {
        var refusalCount = 0
        for seed in 0..<300 as Range<UInt64> {
            guard let count = run(seed: seed) else { return XCTFail("seed \(seed)") }
            refusalCount += count
        }
        XCTAssertGreaterThan(refusalCount, 300)
    }

    func test_aShortageEndsAlthoughTheActiveSegmentNeedsNoMoreZeros() throws {
        let disk = FaultDisk()
        var fixture = LogFixture(disk: disk, segmentByteCount: 64 << 10)
        (fixture.limits.fillByteCount, fixture.limits.reserveByteCount) = (64 << 10, 64 << 10)
        let (log, _) = try fixture.open()
        fixture.mustAppend([.entries(1, entries(1...1))], to: log)
        fixture.work.runUntilIdle()
        disk.exhaust(true)
        _ = fixture.append([.entries(1, entries(2...2))], to: log)
        XCTAssertTrue(log.isShortOfSpace)
        disk.exhaust(false)
        fixture.mustAppend([.entries(1, entries(2...2))], to: log)
        log.lookForSpace()
        fixture.work.runUntilIdle()
        XCTAssertFalse(log.isShortOfSpace)
    }

    func test_aFailureWhileARefusedBatchIsErasedLeavesNoDamage() throws {
        for seed in 0..<3_000 as Range<UInt64> {
            let disk = FaultDisk(seed: seed)
            let fixture = LogFixture(disk: disk, segmentByteCount: 1024)
            var random = SeededRandom(seed: seed)
            let (log, _) = try fixture.open()
            fixture.mustAppend([.entries(1, entries(1...1))], to: log)
            fixture.work.runUntilIdle()
            // The largest one begins a segment.
            let second = entries(2...2, byteCount: [20, 500, 900][Int(seed % 3)])
            disk.exhaust(true)
            guard case .failure(.noSpace) = fixture.append([.entries(1, second)], to: log) else {
                return XCTFail("seed \(seed): the batch was not refused")
            }
            disk.exhaust(false)
            func fail(within operationCount: Int, _ body: () -> Void) {
                disk.inject(.from(disk.operationCount + Int.random(in: 1...operationCount, using: &random)))
                body()
                fixture.work.abandon()
                disk.removeFaults()
                if Bool.random(using: &random) { disk.crash() } else { disk.killProcess() }
            }
            fail(within: 12) { _ = fixture.append([.entries(1, second)], to: log) }
            // A start erases, too.
            fail(within: 24) { _ = try? fixture.open() }
            let found = Result { try fixture.open().1[1]?.entries }
            guard [entries(1...1), entries(1...1) + second].contains(try? found.get()) else {
                return XCTFail("seed \(seed): \(found)")
            }
        }
    }

    /// How many batches were refused; nil after a failure.
    private func run(seed: UInt64) -> Int? {
        let disk = FaultDisk(seed: seed)
        let fixture = LogFixture(disk: disk, seed: seed, segmentByteCount: 1024)
        var random = SeededRandom(seed: seed)
        var source = BatchSource(seed: seed)
        var model = LogModel()
        var refused: [LogModel] = []
        var refusalCount = 0
        guard let (log, _) = try? fixture.open() else { return nil }
        for _ in 0..<Int.random(in: 5...40, using: &random) {
            let mark = source.compaction(after: model).map { [$0] } ?? []
            if case .compacted(let id, let index, _) = mark.first { log.compact(id, upTo: index) }
            var batch = source.batch(after: model.applying(mark))
            disk.exhaust(Int.random(in: 0..<3, using: &random) == 0)
            var result = fixture.append(batch, to: log)
            while case .failure(.noSpace) = result {
                refusalCount += 1
                // What was refused may be there after a crash, and nobody relies on it.
                refused.append(model.applying(mark + batch))
                if Int.random(in: 0..<6, using: &random) == 0 { break }
                disk.exhaust(Bool.random(using: &random))
                if Bool.random(using: &random) { batch = source.batch(after: model.applying(mark)) }
                result = fixture.append(batch, to: log)
            }
            guard case .success = result else { break }
            model.apply(mark + batch)
            refused = []
            for _ in 0..<Int.random(in: 0..<4, using: &random) { fixture.work.step() }
        }
        guard log.failure == nil else {
            XCTFail("the log has ended: \(String(describing: log.failure))")
            return nil
        }
        if Bool.random(using: &random) { log.close(fixture.work) }
        fixture.work.abandon()
        disk.exhaust(false)
        if Bool.random(using: &random) { disk.crash() } else { disk.killProcess() }
        let found = refused.first { (try? fixture.open().1) == $0.groups } ?? model
        fixture.work.abandon()
        disk.killProcess()
        return fixture.open(expecting: found, "seed \(seed)") == nil ? nil : refusalCount
    }

    func test_theStateStoreTakesTheBatchOnceThereIsRoom() throws {
        for seed in 0..<40 as Range<UInt64> {
            let disk = FaultDisk(seed: seed)
            let work = ManualWork()
            let store = try StateFixture.open(disk, work)
            for batch in StateFixture.batches {
                disk.exhaust(true)
                XCTAssertThrowsError(try StateFixture.write(batch, to: store, work)) { error in
                    guard case StorageError.noSpace = error else { return XCTFail("\(error)") }
                }
                disk.exhaust(false)
                try StateFixture.write(batch, to: store, work)
            }
            let last = try XCTUnwrap(try store.contents())
            disk.crash()
            XCTAssertEqual(try StateFixture.loaded(disk), last)
        }
    }
}
