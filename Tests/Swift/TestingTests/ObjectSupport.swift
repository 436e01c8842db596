import Raftoral
import RaftoralBase
import RaftoralNode
import RaftoralTemporalMessages
import XCTest

struct Balance: Codable, Equatable {
    var cents = 0
    var log: [String] = []
}

struct Wallet: DurableObject {
    enum Failure: Error, Codable { case overdrawn(by: Int) }

    static let initialState = Balance()
    static let add = Method<Int, Int>("add")
    /// Adds, and then waits for `go`.
    static let hold = Method<Int, Int>("hold")
    /// As `hold`, but completes also when it is cancelled.
    static let survive = Method<Int, Int>("survive")
    static let tag = Method<Set<String>, Int>("tag")
    static let fill = Method<Int, Void>("fill")
    static let close = Method<Void, Void>("close")
    static let charge = Method<Void, Void>("charge")
    /// A child adds 1 to this key.
    static let relay = Method<String, String>("relay")
    /// Moves this sum from the key `source` to its own, and refuses more than 5.
    static let pull = Method<Int, Void>("pull")
    static let go = Signal<Bool>("go")
    static let held = Query<Int>("held")

    func define(_ methods: inout Methods) {
        methods.on(Self.add) { cents, state, _ in
            state.cents += cents
            if state.cents < 0 { throw Failure.overdrawn(by: -state.cents) }
            return state.cents
        }
        methods.on(Self.hold) { cents, state, context in
            state.cents += cents
            try await context.publish(Self.held, state.cents)
            _ = try await context.next(Self.go)
            return state.cents
        }
        methods.on(Self.survive) { cents, state, context in
            state.cents += cents
            _ = try? await context.next(Self.go)
            return state.cents
        }
        methods.on(Self.tag) { tags, state, _ in
            state.log += tags.sorted()
            return state.log.count
        }
        methods.on(Self.fill) { count, state, _ in state.log = [String(repeating: "x", count: count)] }
        methods.on(Self.close) { state, context in try context.clear(&state) }
        methods.on(Self.charge) { state, context in
            state.cents += try await context.step("charge", retry: .none) { () -> Int in throw BankIsDown() }
        }
        methods.on(Self.pull) { cents, state, context in
            try await context.saga { saga in
                try await context.call(Self.add, key: "source", -cents)
                try saga.undoCall(Self.add, key: "source", cents)
                state.cents += cents
                if cents > 5 { throw WorkflowFailure("too much") }
            }
        }
        methods.on(Self.relay) { key, _, context in
            try await context.child(Deposits.self, [.init(key: key, cents: 1)], id: "relay to \(key)")
                .description
        }
    }

    private struct BankIsDown: Error {}
}

/// Returns the balances.
struct Deposits: Workflow {
    struct Deposit: Codable {
        var key: String
        var cents: Int
        var id: String?
    }

    func run(_ deposits: [Deposit], _ context: Context<Self>) async throws -> [Int] {
        var balances: [Int] = []
        for one in deposits {
            balances.append(try await context.call(Wallet.add, key: one.key, one.cents, id: one.id))
        }
        return balances
    }
}

/// Encodes one value differently each time, as encryption does.
struct Masker: PayloadCodec {
    func encode(_ payload: Payload) -> Payload {
        let mask = UInt8.random(in: 1 ... .max)
        return Payload(encoding: "binary/masked", data: [mask] + payload.data.map { $0 ^ mask })
    }

    func decode(_ payload: Payload) -> Payload { Payload(data: payload.data.dropFirst().map { $0 ^ payload.data[0] }) }
}

extension RunningNode {
    func cents(_ keys: String...) async throws -> [Int] {
        var all: [Int] = []
        for key in keys { all.append(try await read(Wallet.self, key: key).cents) }
        return all
    }

    /// Resets the newest run to before its first call of the context.
    func resetToStart(_ workflowID: String, eventID: Int64 = 2) async throws {
        let request = Temporal.ResetWorkflowExecutionRequest(
            namespace: "default", workflowExecution: .init(workflowID: workflowID), reason: "a test",
            workflowTaskFinishEventID: eventID, requestID: "reset \(UInt64.random(in: 0 ... .max))")
        _ = try await call { node throws(GRPCStatus) in try await node.call(request) }
    }
}
