import Foundation
import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import XCTest

final class StateStoreTests: XCTestCase {
    private let path = StateFixture.path

    func test_whatWasWrittenIsLoaded() throws {
        let (disk, work) = (FaultDisk(), ManualWork())
        let store = try StateFixture.open(disk, work)
        XCTAssertNil(try store.contents())
        for batch in StateFixture.batches { try StateFixture.write(batch, to: store, work) }
        let last = try XCTUnwrap(try store.contents())
        XCTAssertEqual(last.head, StateFixture.batches.last?.head)
        XCTAssertEqual(last.blob, [4])
        XCTAssertEqual(last.items.count, 4 * 24 + 1 - 3)
        XCTAssertEqual(last.items.first?.body, [4])
        store.close()
        XCTAssertEqual(try StateFixture.loaded(disk), last)
    }

    func test_aBatchThatReplacesTheMachineKeepsEvictedRows() throws {
        let work = ManualWork()
        let store = try StateFixture.open(FaultDisk(), work)
        var batch = StateFixture.batch(5)
        batch.put(3, isInMemory: false)
        batch.put(4)
        try StateFixture.write(batch, to: store, work)
        batch = StateFixture.batch(9)
        batch.replacesMachine = true
        batch.put(8)
        try StateFixture.write(batch, to: store, work)
        XCTAssertEqual(try store.contents()?.items.map(\.id), [3, 8])
    }

    func test_oddTextsAndEmptyBytesComeBack() throws {
        let work = ManualWork()
        let store = try StateFixture.open(FaultDisk(), work)
        let items = zip(
            ["nul\u{0}, é, e\u{301}, '; DROP TABLE items; --", ""], [[], [UInt8](repeating: 7, count: 3 << 20)])
        var batch = StateFixture.batch(4)
        for (id, (name, body)) in zip(UInt64(1)..., items) { batch.put(id, name: name, body: body) }
        try StateFixture.write(batch, to: store, work)
        XCTAssertEqual(try store.contents()?.items.map(\.name), items.map { Array($0.0.utf8) })
        XCTAssertEqual(try store.contents()?.items.map(\.body), items.map(\.1))
    }

    func test_aBatchDoesNotWaitForQueuedReads() throws {
        let work = ManualWork()
        let store = try StateFixture.open(FaultDisk(), work)
        var order: [String] = []
        let running = [String](repeating: "read", count: StateLimits().fetchCountMax)
        for _ in 0..<running.count + 2 { store.read({ _ in }, completion: { _ in order.append("read") }) }
        store.apply(StateFixture.batch(5)) { _ in order.append("batch") }
        work.runUntilIdle()
        XCTAssertEqual(order, running + ["batch", "read", "read"])
    }

    func test_theStoreOfAnotherGroupIsRefused() throws {
        let disk = FaultDisk()
        let work = ManualWork()
        let store = try StateFixture.open(disk, work)
        try StateFixture.write(StateFixture.batches[0], to: store, work)
        store.close()
        let other = disk.copy()
        other.setContents("/data/state/2.state", try XCTUnwrap(disk.contents(path)))
        let foreign = try StateStore(2, directory: "/data/state", schema: StateFixture.schema, disk: other, work: work)
        XCTAssertThrowsError(try foreign.load()) { error in
            guard case StorageError.damaged = error else { return XCTFail("\(error)") }
        }
        foreign.close()
    }

    // MARK: - Crashes and faults

    private func expectedStates() throws -> [StoreContents?] {
        let work = ManualWork()
        let store = try StateFixture.open(FaultDisk(), work)
        var states: [StoreContents?] = [nil]
        for batch in StateFixture.batches {
            try StateFixture.write(batch, to: store, work)
            states.append(try store.contents())
        }
        return states
    }

    /// Writes until something fails; returns how many batches were acknowledged.
    private func writeAll(_ disk: FaultDisk, retryingFullDisk: Bool = false) -> Int {
        let work = ManualWork()
        guard let store = try? StateFixture.open(disk, work) else { return 0 }
        defer { store.close() }
        for (done, batch) in StateFixture.batches.enumerated() {
            do {
                try StateFixture.write(batch, to: store, work)
            } catch StorageError.noSpace where retryingFullDisk {
                do { try StateFixture.write(batch, to: store, work) } catch { return done }
            } catch {
                return done
            }
        }
        return StateFixture.batches.count
    }

    private func assertOneOf(
        _ states: [StoreContents?], from acknowledged: Int, _ disk: FaultDisk, _ what: String
    ) throws {
        let found = try StateFixture.loaded(disk)
        guard let index = states.firstIndex(of: found) else { return XCTFail("\(what): not a state that was written") }
        XCTAssertGreaterThanOrEqual(index, acknowledged, what)
        XCTAssertLessThanOrEqual(index, acknowledged + 1, what)
    }

    func test_aCrashAtAnyOperationLeavesWhatWasAcknowledged() throws {
        let states = try expectedStates()
        let whole = FaultDisk()
        XCTAssertEqual(writeAll(whole), StateFixture.batches.count)
        XCTAssertGreaterThan(whole.operationCount, 30)
        for operation in 1...whole.operationCount {
            for seed in 0..<2 as Range<UInt64> {
                let disk = FaultDisk(seed: seed &* 1000 &+ UInt64(operation))
                disk.inject(.from(operation))
                let acknowledged = writeAll(disk)
                if seed % 2 == 0 { disk.crash() } else { disk.killProcess() }
                disk.removeFaults()
                try assertOneOf(states, from: acknowledged, disk, "operation \(operation), seed \(seed)")
            }
        }
    }

    func test_batchesThatAreOnlyInTheJournalSurviveACrash() throws {
        let states = try expectedStates()
        for count in 1...StateFixture.batches.count {
            let (disk, work) = (FaultDisk(seed: UInt64(count)), ManualWork())
            let store = try StateFixture.open(disk, work)
            try store.begin(with: StateFixture.batches[0])
            for batch in StateFixture.batches[1..<count] { try StateFixture.commit(batch, to: store, work) }
            disk.crash()
            XCTAssertEqual(try StateFixture.loaded(disk), states[count])
        }
    }

    func test_oneFailedOperationNeverLeavesATornState() throws {
        let states = try expectedStates()
        let whole = FaultDisk()
        _ = writeAll(whole)
        for operation in 1...whole.operationCount {
            let disk = FaultDisk(seed: UInt64(operation))
            disk.inject(.at(operation))
            let acknowledged = writeAll(disk)
            disk.killProcess()
            disk.removeFaults()
            try assertOneOf(states, from: acknowledged, disk, "operation \(operation)")
        }
    }

    func test_aFullDiskAtAnyOperationIsToldAndTheSameBatchWritesLater() throws {
        let states = try expectedStates()
        let whole = FaultDisk()
        let beginning = FaultDisk()
        try StateFixture.open(beginning, ManualWork()).close()
        _ = writeAll(whole)
        for operation in beginning.operationCount + 1...whole.operationCount {
            let disk = FaultDisk(seed: UInt64(operation))
            disk.inject(.at(operation, .noSpace))
            let acknowledged = writeAll(disk, retryingFullDisk: true)
            disk.killProcess()
            disk.removeFaults()
            try assertOneOf(states, from: acknowledged, disk, "operation \(operation)")
        }
    }

    func test_aDiskFilledToTheBrimTakesTheBatchOnceThereIsRoom() throws {
        let disk = FaultDisk()
        let work = ManualWork()
        let store = try StateFixture.open(disk, work)
        try StateFixture.write(StateFixture.batches[0], to: store, work)
        let before = try store.contents()
        disk.limitCapacity(to: disk.usedByteCount + 2000)
        for _ in 0..<3 {
            XCTAssertThrowsError(try StateFixture.write(StateFixture.batches[1], to: store, work)) { error in
                guard case StorageError.noSpace = error else { return XCTFail("\(error)") }
            }
            XCTAssertEqual(try store.contents(), before)
        }
        disk.limitCapacity(to: nil)
        try StateFixture.write(StateFixture.batches[1], to: store, work)
        XCTAssertEqual(try store.contents(), try expectedStates()[2])
    }

    func test_everyFlippedByteIsRefusedOrHarmless() throws {
        let disk = FaultDisk()
        XCTAssertEqual(writeAll(disk), StateFixture.batches.count)
        let expected = try StateFixture.loaded(disk)
        let file = try XCTUnwrap(disk.contents(path))
        XCTAssertEqual(file.count % 4096, 0)
        var refused = 0
        // A prime number of bytes between them, so that all places within a page have their turn.
        // `make stress NAME=crash` flips all bytes.
        let step = ProcessInfo.processInfo.environment["RAFTORAL_CRASH"] == "all" ? 1 : 37
        for offset in stride(from: 0, to: file.count, by: step) {
            let flipped = disk.copy()
            try flipped.remove(path + "-wal")
            flipped.flip(path, at: UInt64(offset), mask: UInt8(1 << (offset % 8)))
            do {
                let found = try StateFixture.loaded(flipped)
                XCTAssertEqual(found, expected, "byte \(offset)")
            } catch let StorageError.damaged(found, index, _) {
                XCTAssertEqual(found, path)
                XCTAssertEqual(index, UInt64(offset / 4096 * 4096), "byte \(offset)")
                refused += 1
            }
        }
        XCTAssertGreaterThan(refused, file.count / step / 3)
    }

    /// A process that is killed while it copies the log into the store leaves a store that is not whole without the log.
    func test_aDamagedLogOfAnUnfinishedCheckpointIsNeverPassedOver() throws {
        let states = try expectedStates()
        let whole = FaultDisk()
        _ = writeAll(whole)
        var refused = 0
        for operation in stride(from: 1, through: whole.operationCount, by: 2) {
            let disk = FaultDisk()
            disk.inject(.from(operation))
            let acknowledged = writeAll(disk)
            disk.killProcess()
            disk.removeFaults()
            guard let log = disk.contents(path + "-wal"), log.count > 4000 else { continue }
            for offset in [9, 20, 60, 1000, log.count / 2, log.count - 9] {
                let flipped = FaultDisk()
                for file in disk.paths { flipped.setContents(file, disk.contents(file) ?? []) }
                flipped.flip(path + "-wal", at: UInt64(offset), mask: 1 << (offset % 8))
                do {
                    let found = try StateFixture.loaded(flipped)
                    let index = states.firstIndex(of: found)
                    XCTAssertGreaterThanOrEqual(index ?? -1, acknowledged, "operation \(operation), byte \(offset)")
                } catch let StorageError.damaged(file, _, _) {
                    XCTAssertEqual(file, path + "-wal")
                    refused += 1
                }
            }
        }
        XCTAssertGreaterThan(refused, 20)
    }

    /// Loading does not read indices; damage there shows when a batch changes them.
    func test_damageFoundInUseIsRefusedFromThenOn() throws {
        let disk = FaultDisk()
        let work = ManualWork()
        let store = try StateFixture.open(disk, work)
        for batch in StateFixture.batches.dropLast() { try StateFixture.write(batch, to: store, work) }
        store.close()
        let file = try XCTUnwrap(disk.contents(path))
        let last = try XCTUnwrap(StateFixture.batches.last)
        var found = 0
        for offset in stride(from: 100, to: file.count, by: 4096) {
            let flipped = disk.copy()
            try flipped.remove(path + "-wal")
            flipped.flip(path, at: UInt64(offset), mask: 4)
            guard let store = try? StateFixture.open(flipped, work), (try? store.contents()) != nil else { continue }
            do {
                try StateFixture.write(last, to: store, work)
            } catch let StorageError.damaged(damaged, index, _) {
                XCTAssertEqual(damaged, path)
                store.close()
                XCTAssertThrowsError(try StateFixture.open(flipped, work)) { error in
                    guard case StorageError.damaged(path, index, let reason) = error else {
                        return XCTFail("\(error)")
                    }
                    XCTAssertTrue(reason.contains(path + ".damaged"), reason)
                }
                found += 1
            }
        }
        XCTAssertGreaterThan(found, 0)
    }

    func test_aShorterFileIsRefused() throws {
        let disk = FaultDisk()
        _ = writeAll(disk)
        let file = try XCTUnwrap(disk.contents(path))
        for pages in 1..<file.count / 4096 {
            let cut = disk.copy()
            // Its truncation is not durable: after a crash it mends what is missing.
            try cut.remove(path + "-wal")
            cut.setContents(path, Array(file[..<(pages * 4096)]))
            XCTAssertThrowsError(try StateFixture.loaded(cut), "\(pages) pages") { error in
                guard case StorageError.damaged = error else { return XCTFail("\(error)") }
            }
        }
    }
}
