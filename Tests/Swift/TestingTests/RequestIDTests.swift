import Raftoral
import RaftoralTesting
import XCTest

/// Adds what it gets, and continues as new after each message. A zero ends it.
private struct Till: Workflow {
    static let add = Signal<Set<Int>>("add")

    func run(_ sum: Int, _ context: Context<Self>) async throws -> Int {
        let cents = try await context.next(Self.add).reduce(0, +)
        if cents == 0 { return sum }
        try await context.continueAsNew(sum + cents)
    }
}

/// The same with updates.
private struct Account: Workflow {
    enum Failure: Error, Codable { case negative }
    static let deposit = Update<Int, Int>("deposit")

    func run(_ input: Int, _ context: Context<Self>) async throws -> Int {
        var balance = input
        try await context.answer(Self.deposit) { cents in
            guard cents >= 0 else { throw Failure.negative }
            balance += cents
            return balance
        }
        try await context.continueAsNew(balance)
    }
}

/// Returns the key of its step.
private struct Charge: Workflow {
    func run(_ items: Set<Int>, _ context: Context<Self>) async throws -> String {
        try await context.step("charge") { key in "\(key)" }
    }
}

private struct FirstGreeting: Workflow {
    static let workflowType = "Greeting"
    func run(_ input: String, _ context: Context<Self>) async throws -> String { "1" }
}

private struct SecondGreeting: Workflow {
    static let workflowType = "Greeting"
    static let version = 2
    func run(_ input: String, _ context: Context<Self>) async throws -> String { "2" }
}

/// Encodes a value differently each time, as encryption does.
private struct Salter: PayloadCodec {
    func encode(_ payload: Payload) -> Payload {
        Payload(encoding: "binary/salted", data: (0..<8).map { _ in UInt8.random(in: 0...255) } + payload.data)
    }

    func decode(_ payload: Payload) throws -> Payload { Payload(data: Array(payload.data.dropFirst(8))) }
}

final class RequestIDTests: XCTestCase {
    private let codecs: [(any PayloadCodec)?] = [nil, Salter()]
    private let uuid = "0b9c7a52-6d0e-4c1f-9a43-5f6e7d8c9b0a"

    func testAWorkflowIDStandsForOneStart() async throws {
        for codec in codecs {
            try await withTestCluster(Charge(), Listener(), codec: codec) { cluster, _ in
                let key = try await cluster.start(Charge.self, Set(1...30), id: "c").result()
                expect(try await cluster.start(Charge.self, Set((1...30).reversed()), id: "c").result(), is: key)
                await expectFailure("another type or input") { try await cluster.start(Charge.self, [1], id: "c") }
                await expectFailure("another type or input") { try await cluster.start(Listener.self, "", id: "c") }
                expect(try await cluster.workflows().count(), is: 1)
                let again = try await cluster.start(Charge.self, Set(1...30), id: "c", options: .init(idReuse: .allow))
                let next = try await again.result()
                XCTAssertNotEqual(next, key)
                let running = try await cluster.start(Listener.self, "a", id: "l")
                expect(try await cluster.start(Listener.self, "a", id: "l").handle.runID, is: running.handle.runID)
                await expectFailure("another type or input") { try await cluster.start(Listener.self, "b", id: "l") }
            }
        }
    }

    func testARequestIDRefusesAnotherInput() async throws {
        try await withTestCluster(Listener()) { cluster, _ in
            _ = try await cluster.start(Listener.self, "a", requestID: "r")
            await expectFailure("alreadyExists") { try await cluster.start(Listener.self, "b", requestID: "r") }
        }
    }

    func testALostStartGetsItsKeysAgain() async throws {
        @Sendable func key(
            _ cluster: RunningNode, _ time: TestTime, _ item: Int, id: String = "c"
        ) async throws -> String {
            let run = try await cluster.start(Charge.self, [item], id: id)
            let key = try await run.result()
            expect(try await run.handle.describe().checkpoints.map(\.idempotencyKey), is: [key])
            expect(try await run.handle.describe().isRepaired, is: false)
            // A lost start leaves nothing, so the mark of the id has to expire, too.
            try await run.delete()
            try await time.advance(by: .seconds(91 * 86_400))
            return key
        }
        var keys: Set<String> = []
        for _ in 0..<2 {
            let found = try await withTestCluster(Charge()) { cluster, time in
                let first = try await key(cluster, time, 1)
                expect(try await key(cluster, time, 1), is: first)
                return [first, try await key(cluster, time, 2), try await key(cluster, time, 1, id: "other")]
            }
            keys.formUnion(found)
        }
        XCTAssertEqual(keys.count, 6)
    }

    func testTheIDOfASignalOutlastsContinueAsNew() async throws {
        for codec in codecs {
            try await withTestCluster(Till(), codec: codec) { [uuid] cluster, time in
                let run = try await cluster.start(Till.self, 0, id: "t", sending: Till.add, [1, 2], signalID: uuid)
                // More than the few that a run remembers in any case.
                for number in 0..<20 {
                    try await time.advance(by: .seconds(3_600))
                    try await run.send(Till.add, [10], id: "sale \(number)")
                }
                try await time.advance(by: .seconds(3_600))
                _ = try await cluster.start(Till.self, 9, id: "t", sending: Till.add, [2, 1], signalID: uuid)
                try await run.send(Till.add, [10], id: "sale 0")
                await expectFailure("is in use by a signal") { try await run.send(Till.add, [11], id: "sale 0") }
                _ = try await cluster.start(Till.self, 0, id: "t")
                _ = try await cluster.start(Till.self, 9, id: "t", sending: Till.add, [0])
                try await time.advance(by: .seconds(60))
                expect(try await run.result(), is: 203)
                await expectFailure("alreadyExists") {
                    try await cluster.start(Till.self, 0, id: "t", sending: Till.add, [0])
                }
                let next = try await cluster.start(
                    Till.self, 7, id: "t", sending: Till.add, [0], options: .init(idReuse: .allow))
                expect(try await next.result(), is: 7)
            }
        }
    }

    func testTheIDOfAnUpdateOutlastsContinueAsNew() async throws {
        for codec in codecs {
            try await withTestCluster(Account(), codec: codec) { [uuid] cluster, time in
                let run = try await cluster.start(Account.self, 0)
                expect(try await run.update(Account.deposit, 5, id: uuid), is: 5)
                expect(try await run.update(Account.deposit, 5, id: uuid), is: 5)
                for number in 1...20 {
                    try await time.advance(by: .seconds(3_600))
                    expect(try await run.update(Account.deposit, 1), is: 5 + number)
                }
                expect(try await run.update(Account.deposit, 5, id: uuid), is: 5)
                await expectFailure("is in use by an update") { try await run.update(Account.deposit, 6, id: uuid) }
                await expectFailure("the workflow answered with the error negative") {
                    try await run.update(Account.deposit, -1)
                }
                expect(try await run.update(Account.deposit, 0), is: 25)
            }
        }
    }

    func testAStartWithASignalKeepsItsVersionAndOptions() async throws {
        try await withTestCluster(FirstGreeting(), SecondGreeting()) { cluster, _ in
            let run = try await cluster.start(
                FirstGreeting.self, "", id: "g", sending: Listener.word, "", options: .init(memo: ["note": 7]))
            expect(try await run.result(), is: "1")
            expect(try await run.memo("note", as: Int.self), is: 7)
            for id in ["", "a\0b"] {
                await expectFailure("invalidArgument") {
                    try await cluster.start(FirstGreeting.self, "", id: id, sending: Listener.word, "")
                }
            }
        }
    }
}
