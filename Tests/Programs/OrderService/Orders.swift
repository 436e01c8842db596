import Foundation
import Raftoral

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

    func act(_ verb: String, _ order: String, _ key: StepToken) throws { try append("\(verb) \(order) \(key)") }

    func append(_ text: String) throws {
        let file = open(path, O_WRONLY | O_APPEND | O_CREAT, 0o600)
        guard file >= 0 else { throw CocoaError(.fileWriteUnknown) }
        defer { close(file) }
        let line = Array("\(text)\n".utf8)
        guard write(file, line, line.count) == line.count else { throw CocoaError(.fileWriteUnknown) }
    }
}

struct BuyOrder: Workflow {
    typealias Failure = OrderError
    static let approval = Signal<Bool>("approval")
    let world: World
    /// The second release does.
    var sendsReceipts = false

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
            if sendsReceipts, try context.patched("receipt") {
                try await context.step("receipt") { key in try world.act("receipt", id, key) }
            }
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
