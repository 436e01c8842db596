import Raftoral
import Synchronization

/// Executes the suite's programs through the public API. README.md describes the operations.
struct Program: Workflow {
    static let workflowType = "program"
    let plan: Plan

    func run(_ request: Request, _ context: Context<Self>) async throws -> [String: String] {
        guard let planned = plan.cases[request.case],
            let body = planned[ContractInterpreter.version][request.body]
        else { fatalError("the plan lacks \(request)") }
        let scope = Scope(context: context, name: request.case, seen: Seen(request.seen), suffix: request.suffix)
        if planned.isFed, request.body.isEmpty, try await context.next(Signal<String>("item")) == "late" {
            let effect = scope.effect("late item", nil)
            _ = try await context.step("act") { key in try await effect.act(key) }
        } else {
            try await scope.run(body)
        }
        return scope.seen.all
    }
}

/// What the operations of a run have returned, by their labels.
private final class Seen: Sendable {
    private let values: Mutex<[String: String]>

    init(_ values: [String: String]) { self.values = Mutex(values) }

    var all: [String: String] { values.withLock { $0 } }

    func note(_ label: String, _ value: String) { values.withLock { $0[label] = value } }
}

private struct Scope: Sendable {
    let context: TypedWorkflowContext<Program>
    let name: String
    let seen: Seen
    var suffix: String
    var saga: WorkflowSaga?

    func effect(_ label: String, _ node: Operation?) -> Effect {
        Effect(name: name, run: context.workflowID, label: label, node: node, seen: seen.all)
    }

    func run(_ nodes: [Operation]?) async throws {
        for node in nodes ?? [] { try await run(node, node.label + suffix) }
    }

    private func run(_ node: Operation, _ label: String) async throws {
        switch node.op {
        case .step: try await step(node, label)
        case .pair: try await pair(node, label)
        case .sleep: try await context.sleep(for: node.duration)
        case .receive, .poll: try await receive(node, label)
        case .fail: throw WorkflowFailure("refused")
        case .all: try await all(node.branches ?? [])
        case .race: try await race(node.branches ?? [], label)
        case .loop: try await loop(node)
        case .catch: try await catching(node, label)
        case .finally: try await cleaningUp(node)
        case .saga: try await saga(node)
        case .child: try await child(node, label)
        case .call:
            try await context.call(Account.book, key: name, label)
            if node.undo == true { try saga?.undoCall(Account.book, key: name, "undo \(label)") }
        case .patch:
            let isPatched = try context.patched(node.label)
            seen.note(label, isPatched ? "new" : "old")
            try await run(isPatched ? node.body : node.otherwise)
        case .continue:
            try await context.continueAsNew(Request(case: name, body: node.label, suffix: "", seen: seen.all))
        }
    }

    private func step(_ node: Operation, _ label: String) async throws {
        let identity = (node.prefix ?? "") + label
        let stepName = node.name ?? identity
        let id = node.name == nil ? nil : identity
        if let condition = node.condition {
            guard try context.patched(condition.patch, step: condition.step, id: condition.hasID ? id : nil) else {
                return
            }
            if let patch = condition.unless, try context.patched(patch) { return }
        }
        let formerNames = node.formerNames ?? []
        let timeout = node.timeout.map { Duration.milliseconds($0) }
        let retry = RetryPolicy(
            attemptCountMax: node.attempts ?? 1000, initialBackoff: .milliseconds(node.backoff ?? 50),
            backoffMax: .seconds(2)
        ).onMaxAttempts(node.afterwards == "fail" ? .fail : .pause)
        let body = effect(label, node)
        guard let saga, node.undo == true else {
            let result = try await context.step(
                stepName, id: id, formerNames: formerNames, timeout: timeout, retry: retry
            ) { key in
                try await body.act(key)
            }
            return seen.note(label, result)
        }
        let undo = Effect(name: name, run: context.workflowID, label: "undo \(label)")
        let result = try await saga.step(
            stepName, id: id, formerNames: formerNames, timeout: timeout, retry: retry, undoRetry: .default
        ) { key in
            try await body.act(key)
        } undo: { (step: BoundStep<String>, key) in
            try await undo.act(key, undoing: step.key)
        }
        seen.note(label, result)
    }

    private func pair(_ node: Operation, _ label: String) async throws {
        for half in ["\(label)/1", "\(label)/2"] {
            let body = effect(half, node)
            let id = node.form == "same id" ? "1" : nil
            seen.note(half, try await context.step(label, id: id) { key in try await body.act(key) })
        }
    }

    private func receive(_ node: Operation, _ label: String) async throws {
        let signal = WorkflowSignal<String>(node.label)
        guard node.ms != nil else { return seen.note(label, try await context.next(signal)) }
        if let value = try await context.next(signal, within: node.duration) { return seen.note(label, value) }
        seen.note(label, node.op == .poll ? try await context.next(signal) : "none")
    }

    private func all(_ branches: [[Operation]]) async throws {
        let errors = await withTaskGroup(of: (any Error)?.self) { group in
            for branch in branches {
                group.addTask {
                    do { try await run(branch) } catch { return error }
                    return nil
                }
            }
            var errors: [any Error] = []
            for await case let error? in group { errors.append(error) }
            return errors
        }
        if let error = errors.first(where: { $0 is CancellationError }) ?? errors.first { throw error }
    }

    private func race(_ branches: [[Operation]], _ label: String) async throws {
        let winner = try await withThrowingTaskGroup(of: Int.self) { group in
            for (index, branch) in branches.enumerated() {
                group.addTask {
                    do { try await run(branch) } catch  where !(error is CancellationError) {}
                    return index
                }
            }
            defer { group.cancelAll() }
            return try await group.next()
        }
        if let winner { seen.note(label, "\(winner)") }
    }

    private func loop(_ node: Operation) async throws {
        for index in 0..<(node.count ?? 0) {
            var inner = self
            inner.suffix += ".\(index)"
            try await inner.run(node.body)
        }
    }

    private func catching(_ node: Operation, _ label: String) async throws {
        do {
            try await run(node.body)
        } catch {
            if error is CancellationError, node.swallows != true { throw error }
            seen.note(label, error is CancellationError ? "cancelled" : "failed")
        }
    }

    private func cleaningUp(_ node: Operation) async throws {
        var thrown: (any Error)?
        do { try await run(node.body) } catch { thrown = error }
        try await context.withCancellationShield { try await run(node.cleanup) }
        if let thrown { throw thrown }
    }

    private func saga(_ node: Operation) async throws {
        try await context.saga { saga in
            var inner = self
            inner.saga = saga
            try await inner.run(node.body)
        }
    }

    private func child(_ node: Operation, _ label: String) async throws {
        let id = "\(name)/\(label)"
        var request = Request(case: name, body: node.label, suffix: suffix, seen: [:])
        func outcome(of request: Request) async throws -> String {
            do {
                for (label, value) in try await context.child(Program.self, request, id: id) { seen.note(label, value) }
                return "completed"
            } catch {
                if error is CancellationError || node.again == nil { throw error }
                return "failed"
            }
        }
        if node.detached == true {
            try await context.startChild(Program.self, request, id: id)
        } else {
            seen.note(label, try await outcome(of: request))
        }
        guard let again = node.again else { return }
        if again == "other" { request.seen = ["request": "other"] }
        seen.note("\(label)/again", try await outcome(of: request))
    }
}
