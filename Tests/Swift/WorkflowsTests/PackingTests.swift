import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralWorkflows

final class PackingTests: XCTestCase {
    private func payloads(_ byteCount: Int, seed: UInt64 = 1) -> [UInt8] {
        var (random, payload, all) = (SeededRandom(seed: seed), ByteWriter(), ByteWriter())
        payload.append(raw: "\n\u{D}\n\u{8}encoding\u{12}\u{1}x\u{12}".utf8)
        payload.append(string: (0..<byteCount).map { _ in UInt8(truncatingIfNeeded: random.next()) })
        all.append(varint: 0x0A)
        all.append(string: payload.bytes)
        return all.bytes
    }

    /// With a retry policy, the state has the input too.
    private func start(_ input: [UInt8]) -> ExecutionCommand {
        TestGroup.start("w", runID: "r") { ($0.input, $0.retryPolicy) = (input, .init(maximumAttempts: 2)) }
    }

    private func signal(_ input: [UInt8]) -> ExecutionCommand {
        .signal(.init(request: .init(workflowExecution: .init(workflowID: "w"), signalName: "s", input: input)))
    }

    func test_aPayloadIsStoredOnceAndReplicasAgreeWhateverTheirBatches() throws {
        for size in [2_000, 50_000] {
            let (once, often) = (try makeGroup(), try makeGroup { $0.workflow.cachedRunCountMax = 0 })
            let (first, second) = (payloads(size), payloads(size, seed: 2))
            for command in [start(first), signal(second), signal(first), signal(second), signal(first)] {
                XCTAssertEqual(once.apply(command), often.apply(command))
                often.save()
                try often.restart()
            }
            XCTAssertEqual(often.newest("w")?.history, once.newest("w")?.history)
            XCTAssertEqual(often.newest("w")?.state.request.input, first)
            once.save()
            let sums = try [once, often].map { try $0.store.inspect($0.machine.checksums(after: 0))?.runs }
            XCTAssertEqual(sums[0]?.count, 1)
            XCTAssertEqual(sums[0], sums[1])
            for group in [once, often] {
                let sql = "SELECT sum(length(events)) + (SELECT length(state) FROM run_states) FROM run_events"
                XCTAssertLessThan(Int(try group.number(sql)), 2 * size + 1_000)
                group.apply(.delete(execution: .init(workflowID: "w")))
                group.save()
                XCTAssertEqual(try group.number("SELECT count(*) FROM run_payloads"), 0)
            }
        }
    }

    func test_aWrongPlaceOfAPayloadChangesNoHistory() throws {
        for change in ["start = start - 1", "start = -1", "start = 1 << 62", "first_event = 2", "first_event = 3"] {
            let (group, input) = (try makeGroup(), payloads(300))
            group.apply(start(input))
            group.beginBatch(endingWith: "UPDATE run_payloads SET \(change)")
            group.apply(signal(input))
            let history = try XCTUnwrap(group.newest("w")).history
            group.save()
            try group.restart()
            XCTAssertEqual(group.newest("w")?.history, history, change)
        }
    }

    func test_rowsStayPlainInAStoreOfVersion5AndBeyondTheLimitOfAHistory() throws {
        let group = try makeGroup()
        group.apply(start(payloads(300)))
        let (run, limit) = (try XCTUnwrap(group.newest("w")), RowPacker.packedHistoryByteCountMax)
        var stored = try Execution(of: run.wholeState, id: run.id, history: run.history.bytes, isStored: false)
            .takeUnstored()
        for (version, byteCount, isPacked) in [(5, 1, false), (6, limit, true), (6, limit + 1, false)] {
            let database = try StateDatabase(scratchCacheByteCount: 1 << 20)
            try database.run(RowPacker.creation + "PRAGMA user_version = \(version)")
            var packer = RowPacker(database)
            stored.historyByteCount = byteCount
            let rows = try packer.rows(of: stored)
            XCTAssertEqual(rows.state != stored.state.encoded(), isPacked)
            XCTAssertEqual(rows.events[0].bytes != run.history.bytes, isPacked)
        }
    }

    func test_aForgedHistoryIsNotUnpackedBeyondTheLimit() throws {
        var event = ByteWriter()
        event.append(varint: 0x0A)
        event.append(string: [UInt8](repeating: 0, count: 15 << 20))
        let row = PackedRow.pack(event.bytes, as: .message)
        let database = try StateDatabase(scratchCacheByteCount: 1 << 20)
        try database.run("CREATE TABLE run_events (run, first_event, events)")
        for id in 1...18 { try database.execute("INSERT INTO run_events VALUES (1, ?, ?)", .int(id), .bytes(row)) }
        let reader = RunReader(database, group: 1)
        XCTAssertEqual(try reader.events(of: 1, from: 18, byteCountMax: .max).count, 1)
        XCTAssertThrowsError(try reader.events(of: 1, from: 1, byteCountMax: .max))
    }
}
