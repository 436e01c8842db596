// The objects of the conformance cases, as Tests/Python/functions/python_objects.py has them.
import Foundation
import Raftoral

private var options: BankOptions { BankOptions.given! }

extension WorkflowRegistry {
    mutating func registerBank() throws {
        func register<State: Model>(_: State.Type) {
            self.register(Account<State>())
            self.register(Script<State>())
            self.register(Transfer<State>())
        }
        if options.model == 2 { register(TieredBalance.self) } else { register(Balance.self) }
        codec = options.sealed == true ? Sealing() : nil
        store = try options.store.map { try FolderPayloadStore($0) }
    }
}

/// Has the codec and the store of the bank.
func withBankClient<Output>(_ body: (NamespaceClient) async throws -> Output) async throws -> Output {
    var registry = WorkflowRegistry()
    try registry.registerBank()
    let client = try RaftoralClient(peers: [HostPort(options.address)!], codec: registry.codec, store: registry.store)
    let outcome: Result<Output, any Error>
    do { outcome = .success(try await body(client.namespace(options.namespace))) } catch { outcome = .failure(error) }
    await client.close()
    return try outcome.get()
}

private protocol Model: Codable, Sendable {
    init()
    var cents: Int { get set }
    var log: [Value] { get set }
    var tier: String { get set }
}

private struct Balance: Model {
    var cents = 0
    var log: [Value] = []
    var tier: String {
        get { "" }
        set {}
    }
}

private struct TieredBalance: Model {
    var cents = 0
    var log: [Value] = []
    var tier = "basic"
}

private struct Declined: Error, Codable, CustomStringConvertible {
    var code = 7
    var description: String { "no" }
}

private struct Outage: Error {}

private struct Account<State: Model>: DurableObject {
    typealias Failure = Declined
    static var className: String { options.queue }
    static var initialState: State { State() }
    static var obey: Method<[Value], [Value]> { .init("do") }
    static var add: Method<Int, Int> { .init("add") }

    func define(_ methods: inout Methods) {
        methods.on(Self.obey) { orders, state, context in
            var results: [Value] = []
            for (place, order) in orders.enumerated() {
                let changed = try change(&state, by: order, context)
                results.append(changed != nil ? changed! : try await Clerk<State>(context).obey(order, at: "\(place)"))
            }
            return results
        }
        methods.on(Self.add) { cents, state, context in
            state.cents += cents
            guard state.cents >= 0, !context.key.hasPrefix("closed") else { throw WorkflowFailure("refused") }
            return state.cents
        }
    }

    /// Nil: the order is not about the state.
    private func change(_ state: inout State, by order: Value, _ context: ObjectContext<Self>) throws -> Value? {
        switch order[0].text {
        case "add":
            state.cents += order[1].integer
            return .integer(state.cents)
        case "key": return .text(context.key)
        case "log": state.log.append(.text(String(repeating: order[1].text!, count: order[2].integer)))
        case "tier": state.tier = order[1].text!
        // The state and its log are two of the levels.
        case "nest": state.log = [(2..<order[1].integer).reduce(.text("x")) { inner, _ in .list([inner]) }]
        case "clear": try context.clear(&state)
        case "spoil": state.log.append(.number(.nan))
        default: return nil
        }
        return .null
    }
}

private enum Abroad: ObjectClass {
    static var className: String { options.abroad!.name }
    static var taskQueue: String { options.abroad!.queue }
    static let initialState = Balance()
    static let obey = Method<[Value], [Value]>("do")
}

private struct Script<State: Model>: Workflow {
    typealias Failure = Declined
    static var workflowType: String { "script-\(options.queue)" }

    func run(_ orders: [Value], _ context: Context<Self>) async throws -> [Value] {
        try await Clerk<State>(context).obeyAll(orders, at: "")
    }
}

private struct Transfer<State: Model>: Workflow {
    static var workflowType: String { "transfer-\(options.queue)" }

    func run(_ transfer: Value, _ context: Context<Self>) async throws {
        let (source, target, cents) = (transfer[0].text!, transfer[1].text!, transfer[2].integer)
        try await context.saga { saga in
            try await context.call(Account<State>.add, key: source, -cents)
            try saga.undoCall(Account<State>.add, key: source, cents)
            try await context.call(Account<State>.add, key: target, cents)
        }
    }
}

/// Obeys the orders that need no state. The place of an order is the id of its step or child.
private struct Clerk<State: Model> {
    typealias Own = Account<State>
    let context: WorkflowContext
    private var go: WorkflowSignal<Value> { .init("go") }

    init(_ context: WorkflowContext) { self.context = context }

    func obeyAll(_ orders: [Value], at place: String) async throws -> [Value] {
        var results: [Value] = []
        for (number, order) in orders.enumerated() { results.append(try await obey(order, at: "\(place).\(number)")) }
        return results
    }

    func obey(_ order: Value, at place: String) async throws -> Value {
        let (key, id, start) = (order[1].text ?? "", order[2]["id"].text, StartOptions(order[2]))
        let childID = "child \(place) of \(context.workflowID)"
        // The next run, and that of a reset, start their children under the same ids again.
        let reuse = StartOptions(idReuse: .allow)
        switch order[0].text {
        case "step": try await context.step("effect", id: place, retry: .none) { try effect(key) }
        case "look": try await context.step("look", id: place, isReadOnly: true) { try effect("look") }
        case "sleep": try await context.sleep(for: order[1].seconds!)
        case "receive": return try await context.next(go)
        case "survive": _ = try? await context.next(go)
        case "size": return .integer(order[1].list.count)
        case "fail": throw Declined()
        // An error would fail the run. A step that is repeated without an id stalls it.
        case "bug": for _ in 0..<(options.fixed == true ? 1 : 2) { try await context.step("a bug") {} }
        case "call": return .list(try await context.call(Own.obey, key: key, order[3].list, id: id, options: start))
        case "start":
            return .text(try await context.startCall(Own.obey, key: key, order[3].list, id: id, options: start))
        case "abroad": return .list(try await context.call(Abroad.obey, key: key, order[3].list, id: id))
        case "read": return try Value(encoding: await context.read(Own.self, key: key))
        case "read abroad": return try Value(encoding: await context.read(Abroad.self, key: key))
        case "child":
            return .list(try await context.child(Script<State>.self, order[1].list, id: childID, options: reuse))
        case "detach": try await context.startChild(Script<State>.self, order[1].list, id: childID, options: reuse)
        case "again": try await context.continueAsNew(input: order[1].list)
        case "map":
            var count = 0
            let inputs = order[1].list.map(\.list)
            let results = try await context.children(Script<State>.self, inputs, limit: 2, options: reuse) { _ in
                count += 1
                return "item \(count) of \(childID)"
            }
            return .list(results.map(Value.list))
        case "all": return .list(try await obeyAtOnce(order[1].list, at: place))
        case "try": return try await attempt(order[1], at: place)
        case "lend":
            return try await context.saga { saga in
                try await context.call(Own.add, key: key, 1)
                try saga.undoCall(Own.add, key: key, -1)
                return .list(try await obeyAll(order[2].list, at: place))
            }
        case "outside": return try await context.step("outside", id: place) { try await useClient(order) }
        default: throw WorkflowFailure("\(order) is no order")
        }
        return .null
    }

    private func obeyAtOnce(_ orders: [Value], at place: String) async throws -> [Value] {
        try await withThrowingTaskGroup(of: (Int, Value).self) { group in
            for (number, order) in orders.enumerated() {
                group.addTask { (number, try await obey(order, at: "\(place).\(number)")) }
            }
            return try await group.reduce(into: orders) { $0[$1.0] = $1.1 }
        }
    }

    /// Returns what the other languages have as the type of an error.
    private func attempt(_ order: Value, at place: String) async throws -> Value {
        do { return try await obey(order, at: place) } catch is Declined {
            return .text("Declined")
        } catch let error as StepFailed {
            let types = ["Deadlock": "Deadlock", "has not started": "NotStarted"]
            return .text(types.first { error.message.contains($0.key) }?.value ?? error.message)
        }
    }

    private func effect(_ what: String) throws {
        let entry = try JSONEncoder().encode(["id": context.workflowID, "what": what])
        try World(path: "ledger").append(String(decoding: entry, as: UTF8.self))
        if what == "down", !FileManager.default.fileExists(atPath: "up") { throw Outage() }
    }

    private func useClient(_ order: Value) async throws -> Value {
        let (key, id, orders) = (order[2].text!, order[3]["id"].text, order[4].list)
        return try await withBankClient { client in
            do {
                switch order[1].text {
                case "keys":
                    return .list(try await client.keys(of: Own.self, prefix: key).reduce([]) { $0 + [.text($1)] })
                case "read": return try Value(encoding: await client.read(Own.self, key: key))
                case "abroad": return .list(try await client.call(Abroad.obey, key: key, orders, id: id))
                case "script":
                    let run = try await client.start(
                        "script", on: Abroad.taskQueue, orders, returning: Value.self, id: id ?? "")
                    return try await run.result()
                default: return .list(try await client.call(Own.obey, key: key, orders, id: id))
                }
            } catch { return .text("refused: \(error)") }
        }
    }
}

extension StartOptions {
    fileprivate init(_ options: Value) {
        self.init(timeout: options["timeout"].seconds, delay: options["delay"].seconds)
    }
}
