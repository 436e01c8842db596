import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// The id of a call of the class `Log`, whose state is the list of the calls that have completed.
func callID(_ name: String, key: String = "k") -> String { "raftoral/object/Log/\(key)/\(name)" }

extension Bench {
    static let callRetention: Int64 = 100_000

    /// An `UncachedReplica` checks all its entries.
    static func withObjects() -> Bench {
        let bench = Bench()
        UncachedReplica.follow(bench)
        bench.enableObjects()
        return bench
    }

    func enableObjects() {
        apply(.decideObjects(isEnabled: true))
        limit(.callRetention, to: Self.callRetention / 1_000)
    }

    func limit(_ limit: NamespaceLimit, to value: Int64) {
        XCTAssertEqual(apply(.limitNamespace(limits: [limit.rawValue: value])), .done)
    }

    @discardableResult
    func call(_ id: String, _ edit: (inout Temporal.StartWorkflowExecutionRequest) -> Void = { _ in })
        -> ExecutionResult
    {
        var request = Temporal.StartWorkflowExecutionRequest(
            workflowID: id, workflowType: .init(name: "Log"), taskQueue: .init(name: "q"))
        edit(&request)
        return apply(.start(.init(runID: "call-\(machine.cache.count)", request: request)))
    }

    /// Plays the worker of a call: it adds its name to the state that the history has brought.
    func work(_ id: String, line: UInt = #line) {
        let history = run(id).history
        var names: [String] = []
        for eventID in 1...history.count {
            if case .workflowExecutionSignaledEventAttributes(let signal)? = history[eventID] {
                names = Self.names(in: signal.input)
            }
        }
        names.append(String(id.split(separator: "/")[4]))
        complete(take(id, line: line), .write(names.joined(separator: " ")), .done)
        idle()
    }

    /// Completes a task of a caller. A signal brings one if none waits.
    func decide(_ command: Temporal.Command.Attributes, in id: String = "w") {
        if run(id).state.workflowTask == nil {
            apply(.signal(.init(request: .init(workflowExecution: .init(workflowID: id), signalName: "go"))))
        }
        complete(take(id), command)
        idle()
    }

    /// Plays the leader, and stops at each deadline.
    func idle(_ milliseconds: Int64 = 0) {
        let end = now + milliseconds
        for _ in 0..<1_000 {
            for run in machine.objects.callsWithFreeKeys() { apply(.grantKey(run: run)) }
            guard let due = machine.nextDeadlineMilliseconds, due <= end else {
                now = end
                return
            }
            pass(max(0, due - now))
        }
        XCTFail("something stays due")
    }

    @discardableResult
    func reset(_ run: Execution, to eventID: Int64, consents: Bool = false) -> ExecutionResult {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: run.execution, workflowTaskFinishEventID: eventID)
        defer { idle() }
        return apply(.reset(.init(runID: "reset-\(machine.cache.count)", request: request, repeatsCalls: consents)))
    }

    func stop(_ id: String) { apply(.terminate(.init(request: .init(workflowExecution: .init(workflowID: id))))) }
    func has(_ id: String) -> Bool { machine.run(workflowID: id) != nil }
    func state(_ key: String = "k") -> ObjectState? { machine.objects.state(of: "raftoral/object/Log/\(key)") }
    func log(_ key: String = "k") -> [String] { Self.names(in: state(key)?.value ?? []) }

    /// The calls that have a task.
    var holders: [String] {
        machine.cache.runs.filter { $0.call.isOne && $0.state.workflowTask != nil }.map(\.request.workflowID)
    }

    private static func names(in value: [UInt8]) -> [String] {
        let data = (try? Temporal.Payloads(decoding: value))?.payloads.first?.data ?? []
        return String(decoding: data, as: UTF8.self).split(separator: " ").map(String.init)
    }
}

extension Temporal.Command.Attributes {
    static func call(_ id: String, _ policy: Temporal.ParentClosePolicy = .terminate, delay: String? = nil) -> Self {
        var child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: id, workflowType: .init(name: "Log"), parentClosePolicy: policy)
        if let delay {
            // A header has the layout of a memo.
            let payload = Temporal.Payload(data: Array(delay.utf8)).encoded()
            child.header = Temporal.Memo(fields: ["raftoral-delay": payload]).encoded()
        }
        return .startChildWorkflowExecutionCommandAttributes(child)
    }

    /// The call of a saga that undoes an earlier one.
    static func undo(_ id: String) -> Self {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: "Log"), control: "undo Log.add k-1"))
    }

    /// - Parameter text: nil clears the state.
    static func write(_ text: String?) -> Self {
        let value = text.map { Temporal.Payloads(payloads: [Temporal.Payload(data: Array($0.utf8))]).encoded() }
        return .recordMarkerCommandAttributes(.init(markerName: CallPart.stateName, details: ["state": value ?? []]))
    }

    static var failedCall: Self {
        .failWorkflowExecutionCommandAttributes(.init(failure: Temporal.Failure(message: "no").encoded()))
    }
}

extension ExecutionResult {
    var beginsRun: Bool { if case .started(_, _, let isNew, _) = self { isNew } else { false } }

    func refuses(_ words: String) -> Bool {
        if case .refused(let reason) = self { "\(reason)".contains(words) } else { false }
    }
}
