import Foundation
import RaftoralBase
import RaftoralReactor
import RaftoralStorage
import XCTest

/// Reads of a store on real threads and files, beside its batches.
final class StateReaderTests: XCTestCase {
    private final class Bench {
        let loop: EventLoop
        let store: GroupStore
        private(set) var checkpoints: [LogIndex] = []
        private let directory = NSTemporaryDirectory() + "raftoral-readers-\(UUID())"

        init() throws {
            loop = try EventLoop()
            let file = try StateStore(
                1, directory: directory, schema: StateFixture.schema, disk: FileDisk(), work: loop.work)
            let clock = loop.environment(disk: FileDisk(), randomSeed: 1).clock
            store = GroupStore(file, writtenIndex: 0, clock: clock, fullDiskRetry: .seconds(1))
            store.onCheckpoint = { [unowned self] in checkpoints.append((try? $0.get()) ?? 0) }
        }

        func wait(until condition: () -> Bool) { XCTAssertTrue(loop.run(until: condition, within: .seconds(120))) }

        func close() {
            var isClosed = false
            store.close { isClosed = true }
            wait(until: { isClosed })
            loop.close()
            try? FileManager.default.removeItem(atPath: directory)
        }

        /// Gives all rows the index as their name.
        func write(_ index: UInt64) {
            var batch = StateFixture.batch(index)
            for id in UInt64(1)...50 { batch.put(id, name: "\(index)", body: .init(repeating: 1, count: 2_000)) }
            wait(until: { self.store.state == .idle })
            store.write(batch) { if case .failure(let error) = $0 { XCTFail("\(error)") } }
            wait(until: { self.store.state == .idle })
        }

        /// Returns once a read runs that only its cancellation ends.
        func readForever(until cancellation: Cancellation, completion: @escaping (Result<Int64, StorageError>) -> Void)
        {
            let began = DispatchSemaphore(value: 0)
            store.read(after: 0, until: cancellation) { database throws(StorageError) in
                _ = try database.number("SELECT count(*) FROM items")
                began.signal()
                return try database.number(
                    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n")
            } completion: {
                completion($0)
            }
            began.wait()
        }
    }

    func test_everyReadSeesWholeBatchesAndAllThatWereWritten() throws {
        let bench = try Bench()
        defer { bench.close() }
        var (written, readerCount, seen): (Int64, Int, Set<Int64>) = (1, 5, [])
        bench.write(1)
        func read(isLong: Bool) {
            guard written < 40 else {
                readerCount -= 1
                return
            }
            // Long reads without a pause would put every checkpoint off.
            let cancellation = isLong && written % 10 < 5 ? Cancellation() : nil
            bench.store.read(after: 0, until: cancellation) { database throws(StorageError) in
                var names: Set<Int64> = []
                for id in Int64(1)...50 {
                    names.insert(try database.number("SELECT name FROM items WHERE id = ?", .integer(id)))
                }
                return names
            } completion: { [written] result in
                let names = (try? result.get()) ?? []
                XCTAssertEqual(names.count, 1, "\(result)")
                XCTAssertGreaterThanOrEqual(names.min() ?? 0, written)
                seen.formUnion(names)
                read(isLong: isLong)
            }
        }
        for isLong in [false, false, false, true, true] { read(isLong: isLong) }
        while written < 40 {
            bench.write(UInt64(written + 1))
            written += 1
            bench.wait(until: { written == 40 || seen.contains(written) })
            if written % 10 == 8 { bench.wait(until: { bench.checkpoints.last == LogIndex(UInt64(written)) }) }
        }
        bench.wait(until: { readerCount == 0 && bench.checkpoints.last == 40 })
    }

    func test_shortReadsRunAtTheSameTimeUpToTheirLimit() throws {
        let bench = try Bench()
        defer { bench.close() }
        let (began, gate) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        let count = StateLimits().fetchCountMax
        var endedCount = 0
        for _ in 0...count {
            bench.store.read(after: 0, until: nil) { _ throws(StorageError) in
                began.signal()
                gate.wait()
            } completion: { _ in
                endedCount += 1
            }
        }
        for _ in 0..<count { XCTAssertEqual(began.wait(timeout: .now() + 60), .success) }
        XCTAssertEqual(began.wait(timeout: .now()), .timedOut)
        for _ in 0...count { gate.signal() }
        bench.wait(until: { endedCount == count + 1 })
    }

    func test_aLongReadHoldsUpOnlyTheCheckpointAndEndsWhenItIsCancelled() throws {
        let bench = try Bench()
        defer { bench.close() }
        bench.write(1)
        let cancellation = Cancellation()
        var (long, short): (Result<Int64, StorageError>?, Result<Int64, StorageError>?)
        bench.readForever(until: cancellation) { long = $0 }
        bench.write(2)
        bench.write(3)
        bench.store.read(after: 3, until: nil) { database throws(StorageError) in
            try database.number("SELECT name FROM items")
        } completion: {
            short = $0
        }
        bench.wait(until: { short != nil })
        XCTAssertEqual(short, .success(3))
        XCTAssertNil(long)
        XCTAssertEqual(bench.checkpoints, [1])
        cancellation.set()
        bench.wait(until: { bench.checkpoints.count > 1 })
        XCTAssertEqual(long, .failure(.closed))
        XCTAssertEqual(bench.checkpoints, [1, 3])
    }

    func test_tenantsTakeTurnsAtTheSpareReaderWhileAnotherHoldsTheRest() throws {
        let bench = try Bench()
        defer { bench.close() }
        for _ in 0..<StateLimits().scanCountMax { bench.readForever(until: Cancellation(tenant: 1)) { _ in } }
        var served: [UInt32] = []
        for tenant: UInt32 in [1, 2, 2, 2, 2, 3, 3] {
            bench.store.read(after: 0, until: Cancellation(tenant: tenant), { _ throws(StorageError) in 0 }) { _ in
                served.append(tenant)
            }
        }
        bench.wait(until: { served.count == 6 })
        XCTAssertEqual(served, [2, 2, 3, 2, 3, 2])
    }

    func test_closingEndsALongRead() throws {
        let bench = try Bench()
        var result: Result<Int64, StorageError>?
        bench.readForever(until: Cancellation()) { result = $0 }
        bench.close()
        XCTAssertEqual(result, .failure(.closed))
    }
}
