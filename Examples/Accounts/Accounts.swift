import RaftoralWorker

struct Balance: Codable {
    var cents = 0
}

struct Account: DurableObject {
    enum Failure: Error, Codable { case overdrawn }

    static let initialState = Balance()
    static let add = Method<Int, Int>("add")
    static let close = Method<Void, Void>("close")

    func define(_ methods: inout Methods) {
        methods.on(Self.add) { cents, state, _ in
            state.cents += cents
            if state.cents < 0 { throw Failure.overdrawn }  // stores nothing
            return state.cents
        }
        methods.on(Self.close) { state, context in
            if state.cents == 0 { return try context.clear(&state) }
            try await context.startCall(Self.close, key: context.key, options: .init(delay: .seconds(86_400)))
        }
    }
}

struct Transfer: Workflow {
    struct Order: Codable {
        var source: String
        var target: String
        var cents: Int
    }

    func run(_ order: Order, _ context: Context<Self>) async throws -> Int {
        try await context.saga { saga in
            try await context.call(Account.add, key: order.source, -order.cents)
            try saga.undoCall(Account.add, key: order.source, order.cents)
            return try await context.call(Account.add, key: order.target, order.cents)
        }
    }
}

/// A class that an app in Python or TypeScript defines.
enum Stock: ObjectClass {
    struct Shelf: Codable {
        var count = 0
    }

    static let taskQueue = "warehouse"
    static let initialState = Shelf()
    static let reserve = Method<(String, Int), Bool>("reserve")
}

func payRent(_ cluster: some WorkflowClient) async throws {
    try await cluster.call(Account.add, key: "ada", 500, id: "payment-7")
    let order = Transfer.Order(source: "ada", target: "bob", cents: 200)
    _ = try await cluster.start(Transfer.self, order, id: "rent").result()
    for try await key in cluster.keys(of: Account.self) {
        print(key, try await cluster.read(Account.self, key: key).cents)
    }
}

@main
struct Accounts {
    static func main() async throws {
        try await withWorker(.fromEnvironment(), workflows: Account(), Transfer()) { cluster in
            try await payRent(cluster)
        }
    }
}
