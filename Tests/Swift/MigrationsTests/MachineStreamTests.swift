import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralMigrations
@testable import RaftoralWorkflows

final class MachineStreamTests: XCTestCase {
    private let limits = CommandStream.limits

    /// One of two replicas restarts often, on the whole way from release 0.1.0 to today.
    func test_aMachineFromItsStoreGoesOnAsTheOriginal() throws {
        var outcomes: Set<String> = []
        for seed in UInt64(1)...8 {
            var stream = CommandStream(seed: seed)
            let (original, copy) = (Bench(limits: limits), Bench(limits: limits))
            for step in 1...1200 {
                original.time += Int64(stream.draw(400)) - 50
                copy.time = original.time
                for bench in [original, copy] {
                    if step == 60 * seed { bench.settle(limits) }
                    if step > 700, step % 20 == 0, bench.engine.formerRuns != nil { bench.convert(count: 3) }
                    if step == 1050 { bench.perform(.raiseLevel(.init(level: 7))) }
                }
                let (command, origin) = (stream.command(original), stream.origin())
                let result = original.apply(command, origin: origin)
                XCTAssertEqual(copy.apply(command, origin: origin), result, "seed \(seed), step \(step)")
                XCTAssertEqual(copy.effects, original.effects, "seed \(seed), step \(step)")
                outcomes.insert(String("\(result)".prefix { $0 != "(" }))
                if stream.draw(25) == 0 { try copy.restart() }
            }
            XCTAssertNil(original.engine.formerRuns)
            try copy.fetchAll()
            XCTAssertEqual(copy.machine.text, original.machine.text)
            XCTAssertTrue(copy.engine.hasSameState(as: original.engine))
        }
        XCTAssertEqual(outcomes.count, 13, "every outcome comes up: \(outcomes.sorted())")
    }

    func test_recordsAndEndsNeverChange() throws {
        for (seed, format) in zip(UInt64(101)..., [Bench.Format.former, .former, .engine, .engine]) {
            var stream = CommandStream(seed: seed)
            let bench = Bench(format, limits: limits)
            var recorded: [String: HistoryEvent] = [:]
            var ended: [RunID: WorkflowStatus] = [:]
            for _ in 1...1000 {
                bench.time += 1_000
                bench.apply(stream.command(bench), origin: stream.origin())
                let runs = bench.machine.allRuns
                for run in runs {
                    for record in run.records where !record.isPending {
                        let known = recorded.updateValue(record, forKey: "\(run.id) \(record.position)")
                        XCTAssertEqual(known ?? record, record)
                    }
                    XCTAssertEqual(ended[run.id] ?? run.status, run.status)
                    if run.status.isEnded { ended[run.id] = run.status }
                }
                let running = runs.filter { $0.status == .running }
                XCTAssertEqual(Set(running.map(\.workflowID)).count, running.count, "one running run per id")
                XCTAssertLessThanOrEqual(running.count, limits.runningCountMax)
                guard let former = bench.engine.formerRuns else { continue }
                XCTAssertEqual(former.byteCount, runs.reduce(0) { $0 + $1.byteCount })
                XCTAssertLessThanOrEqual(runs.count - running.count, limits.endedCountMax)
            }
            XCTAssertFalse(ended.isEmpty || recorded.isEmpty)
        }
    }

    // MARK: - Snapshot files

    private func filled(seed: UInt64) -> Bench {
        var stream = CommandStream(seed: seed)
        let bench = Bench(limits: limits)
        for _ in 1...400 {
            bench.time += 10
            bench.apply(stream.command(bench), origin: stream.origin())
        }
        return bench
    }

    func test_aSnapshotFileGivesTheSameMachine() throws {
        for seed in UInt64(201)...206 {
            let (machine, copy) = (filled(seed: seed).machine, Bench(limits: limits))
            let bytes = machine.snapshot()
            XCTAssertEqual(bytes.first, seed % 2 == 0 ? 2 : 1)
            try copy.machine.restore(snapshotFile: bytes)
            try copy.restart()
            XCTAssertEqual(copy.machine.text, machine.text)
            XCTAssertTrue(copy.engine.hasSameState(as: machine.engine))
        }
    }

    func test_damagedSnapshotsAreRefused() throws {
        func restored(_ bytes: [UInt8]) throws -> EngineMachine {
            let machine = EngineMachine(group: 1, features: Bench.features, limits: limits)
            try machine.restore(snapshotFile: bytes)
            return machine
        }
        let bench = filled(seed: 5)
        let bytes = bench.machine.snapshot()
        for length in 0..<bytes.count { XCTAssertThrowsError(try restored(Array(bytes[..<length]))) }
        XCTAssertThrowsError(try restored(bytes + [0]))
        var stream = CommandStream(seed: 6)
        let commands = (0..<10).map { _ in stream.command(bench) }
        var refused = 0
        for index in stride(from: 0, to: bytes.count, by: 3) {
            for flip: UInt8 in [0x01, 0x80, 0xFF] {
                var damaged = bytes
                damaged[index] ^= flip
                // Damage that still is a state must be one that works; a checksum tells that it is damage.
                guard let engine = try? restored(damaged).engine else {
                    refused += 1
                    continue
                }
                for (index, command) in zip(UInt64(401)..., commands) {
                    _ = engine.apply(command, ApplyContext(group: 1, index: LogIndex(index), timeMilliseconds: .max))
                }
            }
        }
        XCTAssertGreaterThan(refused, bytes.count / 6)
    }
}
