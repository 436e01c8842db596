import Foundation
import Raftoral
import RaftoralTesting

struct Order: Codable, Sendable {
    var cents: Int
    var items: [String]
    /// Before the reminder, and after it.
    var patienceMilliseconds: [Int]
}

enum OrderError: Error, Codable {
    case cardDeclined
    case notApproved
}

/// Everybody outside of the cluster: a file with a line for each request. Requests with the same key count once, as they do with
/// providers of payments.
struct World: Sendable {
    let path: String

    func act(_ verb: String, _ order: String, _ key: StepToken) throws {
        let file = open(path, O_WRONLY | O_APPEND | O_CREAT, 0o600)
        guard file >= 0 else { throw CocoaError(.fileWriteUnknown) }
        defer { close(file) }
        let line = Array("\(verb) \(order) \(key)\n".utf8)
        guard write(file, line, line.count) == line.count else { throw CocoaError(.fileWriteUnknown) }
    }
}

struct BuyOrder: Workflow {
    typealias Failure = OrderError
    static let approval = Signal<Bool>("approval")
    let world: World

    func run(_ order: Order, _ context: Context<Self>) async throws -> [String] {
        let id = context.workflowID
        return try await context.saga { undo in
            try await context.step("charge") { key in
                guard order.cents < 100_000 else { throw OrderError.cardDeclined }
                try world.act("charge", id, key)
            }
            undo("refund") { key in try world.act("refund", id, key) }
            let patience = order.patienceMilliseconds.map { Duration.milliseconds($0) }
            var answer = try await context.next(Self.approval, within: patience[0])
            if answer == nil {
                try await context.step("remind") { key in try world.act("remind", id, key) }
                answer = try await context.next(Self.approval, within: patience[1])
            }
            guard answer == true else { throw OrderError.notApproved }
            return try await context.children(Shipment.self, order.items) { "\(id)/\($0)" }
        }
    }
}

struct Shipment: Workflow {
    let world: World

    func run(_ item: String, _ context: Context<Self>) async throws -> String {
        let id = context.workflowID
        try await context.step("ship") { key in try world.act("ship", id, key) }
        return "parcel with \(item)"
    }
}

/// Counts what callers ask it to, and says how far it is.
struct Count: Workflow {
    struct Progress: Codable, Sendable { var sum: Int }
    static let add = Update<Int, Int>("add")
    static let missing = Query<Int>("missing")

    func run(_ end: Int, _ context: Context<Self>) async throws -> Int {
        var sum = 0
        while sum < end {
            try await context.answer(Self.add) { number in
                guard number > 0 else { throw WorkflowFailure("\(number) is not positive") }
                sum += number
                try await context.publish(Self.missing, end - sum)
                return sum
            }
            try await context.report(Progress(sum: sum))
        }
        return sum
    }
}

/// A node with the workflows above. It takes the flags of `raftoral` that tests start nodes with.
@main
struct OrderService {
    static func main() async throws {
        let words = CommandLine.arguments
        func value(_ flag: String) -> String? {
            words.firstIndex(of: flag).flatMap { $0 + 1 < words.count ? words[$0 + 1] : nil }
        }
        if let file = value("--replay") {
            let world = World(path: "/dev/null")
            do {
                try await replay(file, with: BuyOrder(world: world), Shipment(world: world), Count())
                return print("same")
            } catch { return print("\(error)") }
        }
        guard let address = value("--address").flatMap({ HostPort($0) }) else {
            return print(
                "usage: order-service --address HOST:PORT [--bootstrap | --peers HOST:PORT [--spare] [--non-voter]]")
        }
        let peers = value("--peers").flatMap { HostPort($0) }
        var configuration = NodeConfiguration(
            address: address, dataDirectory: "orders-\(address.port)", bootstrap: words.contains("--bootstrap"),
            peers: peers.map { [$0] } ?? [], discoveryTimeoutSeconds: 300)
        configuration.isSpare = words.contains("--spare")
        configuration.isNonVoter = words.contains("--non-voter")
        let thread = try LoopThread()
        let world = World(path: "world")
        let node = try await RunningNode.start(configuration, on: thread.loop) { workflows in
            workflows.register(BuyOrder(world: world))
            workflows.register(Shipment(world: world))
            workflows.register(Count())
            workflows.register(Mistake())
            workflows.register(Wire(world: world))
            workflows.register(Wages(world: world))
        }
        // Left alone, it ends.
        let life = Task { try await Task.sleep(for: .seconds(3600)) }
        signal(SIGTERM, SIG_IGN)
        let termination = DispatchSource.makeSignalSource(signal: SIGTERM, queue: .global())
        termination.setEventHandler { @Sendable in life.cancel() }
        termination.resume()
        defer { termination.cancel() }
        print("node \(node.id) serves at \(node.address). Press Ctrl+C to end it.")
        fflush(nil)
        _ = await life.result
        print("stopping")
        fflush(nil)
        await node.shutdown(grace: .seconds(60))
        await thread.end()
    }
}
