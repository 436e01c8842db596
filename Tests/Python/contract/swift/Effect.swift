import Foundation
import Raftoral

/// The body of one step, which writes the begin and the end of each attempt to the ledger.
struct Effect: Sendable {
    private struct Entry: Encodable {
        var event: String
        var `case`: String
        var run: String
        var label: String
        var attempt: UInt32
        var worker = getpid()
        var version = ContractInterpreter.version
        var time = Date().timeIntervalSince1970
        var key: String?
        var undone: String?
        var seen: [String: String]?
        var outcome: String?
    }

    private struct Outage: Error {}

    private static let ledger = open("ledger", O_WRONLY | O_APPEND)
    private static let gatePollInterval = Duration.milliseconds(100)

    var name: String
    var run: String
    var label: String
    var node: Operation?
    var seen: [String: String] = [:]

    @discardableResult
    func act(_ key: String, undoing undone: String? = nil) async throws -> String {
        let attempt = key.attempt
        var entry = Entry(event: "begin", case: name, run: run, label: label, attempt: attempt)
        entry.key = key
        entry.undone = undone
        entry.seen = seen
        try append(entry)
        func end(_ outcome: String) throws {
            try append(Entry(event: "end", case: name, run: run, label: label, attempt: attempt, outcome: outcome))
        }
        do {
            if let node { try await behave(as: node, attempt: Int(attempt)) }
        } catch {
            try end(error is WorkflowFailure ? "failure" : error is RetryLater ? "delay" : "error")
            throw error
        }
        try end("result")
        return "\(attempt)@\(getpid())"
    }

    private func behave(as node: Operation, attempt: Int) async throws {
        let gate = "gates/\(name) \(node.label)"
        let isEarly = attempt <= node.count ?? 0
        switch node.does {
        case "flake", "lose response": if isEarly { throw Outage() }
        case "exhaust": throw Outage()
        case "outage": if access(gate, F_OK) != 0 { throw Outage() }
        case "fail": throw WorkflowFailure("declined")
        case "delay": if isEarly { throw RetryLater("busy", delay: node.duration) }
        case "hold": try await Self.wait(for: gate)
        // The cancellation of the attempt does not reach a detached task.
        case "overrun": if attempt == 1 { try await Task.detached { try await Self.wait(for: gate) }.value }
        default: break
        }
    }

    private static func wait(for gate: String) async throws {
        while access(gate, F_OK) != 0 { try await Task.sleep(for: gatePollInterval) }
    }

    private func append(_ entry: Entry) throws {
        let line = try Array(JSONEncoder().encode(entry)) + [UInt8(ascii: "\n")]
        guard write(Self.ledger, line, line.count) == line.count else { fatalError("the ledger cannot be written") }
    }
}

/// An object that lists the calls that it has completed. Its key is the name of the case.
struct Account: DurableObject {
    struct State: Codable {
        var labels: [String] = []
    }

    static let initialState = State()
    static let book = Method<String, Void>("book")

    func define(_ methods: inout Methods) {
        methods.on(Self.book) { label, state, context in
            let effect = Effect(name: context.key, run: context.workflowID, label: label)
            _ = try await context.step("act") { key in try await effect.act(key) }
            state.labels.append(label)
        }
    }
}
