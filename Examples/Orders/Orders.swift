import Raftoral

struct Order: Codable, Sendable {
    var number: Int
    var cents: Int
    var items: [String]
}

enum OrderError: Error, Codable {
    case cardDeclined
    case notApproved
}

/// Systems of others. The key is the same whenever a step is repeated: they act once.
struct Shop: Sendable {
    func reserve(_ items: [String], key: StepToken) async throws {
        print("  reserved \(items.joined(separator: " and "))")
    }
    func release(_ items: [String], key: StepToken) async throws {
        print("  released \(items.joined(separator: " and "))")
    }
    func refund(_ charge: String, key: StepToken) async throws { print("  refunded \(charge)") }

    func charge(_ cents: Int, key: StepToken) async throws -> String {
        guard cents < 100_000 else { throw OrderError.cardDeclined }
        print("  charged \(cents) cents")
        return "charge of \(cents) cents"
    }
}

struct BuyOrder: Workflow {
    typealias Failure = OrderError
    static let approval = Signal<Bool>("approval")
    let shop: Shop

    func run(_ order: Order, _ context: Context<Self>) async throws -> [String] {
        // When something throws, or somebody cancels the order: undone backwards.
        try await context.saga { undo in
            try await context.step("reserve") { try await shop.reserve(order.items, key: $0) }
            undo("release") { try await shop.release(order.items, key: $0) }
            let charge = try await context.step("charge") { try await shop.charge(order.cents, key: $0) }
            undo("refund") { try await shop.refund(charge, key: $0) }

            // A day, through restarts and the loss of nodes.
            guard try await context.next(Self.approval, within: .seconds(86_400)) == true else {
                throw OrderError.notApproved
            }
            return try await context.children(Shipment.self, order.items) { "order \(order.number), \($0)" }
        }
    }
}

struct Shipment: Workflow {
    func run(_ item: String, _ context: Context<Self>) async throws -> String {
        try await context.step("ship") { "parcel with \(item)" }
    }
}

@main
struct Orders {
    static func main() async throws {
        let configuration = NodeConfiguration(
            address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: "orders-data", bootstrap: true)
        try await withNode(configuration, workflows: BuyOrder(shop: Shop()), Shipment(), body: order)
    }

    static func order(at node: RunningNode) async throws {
        print("An order that is approved:")
        let approved = try await node.start(BuyOrder.self, Order(number: 1, cents: 500, items: ["tea", "pot"]))
        try await approved.send(BuyOrder.approval, true)
        print("  \(try await approved.result())")

        print("One that is too expensive:")
        let expensive = try await node.start(BuyOrder.self, Order(number: 2, cents: 900_000, items: ["tea house"]))
        do { _ = try await expensive.result() } catch {
            guard case .failed(.cardDeclined) = error else { throw error }
            print("  the card is declined")
        }

        print("One that is cancelled:")
        let cancelled = try await node.start(BuyOrder.self, Order(number: 3, cents: 700, items: ["cup"]))
        try await cancelled.cancel(reason: "the customer changed her mind")
        do { _ = try await cancelled.result() } catch { print("  \(error)") }
    }
}
