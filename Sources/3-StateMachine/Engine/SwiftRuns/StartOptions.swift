import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

// A start of a Swift workflow with options follows the rules of a start through Temporal's API.
extension SwiftCommands {
    /// Returns the run that the workflow id has now.
    func begin(
        _ plain: ExecutionCommand.Start, with options: RunOptions, _ change: inout Change
    ) throws(CommandRejection) -> LogIndex {
        var start = plain
        try start.request.add(options, change.rules)
        let newest = engine.lookUp(workflowID: start.request.workflowID)
        let (last, isRunning) = (newest?.id, newest?.isRunning == true)
        let result: ExecutionResult
        do throws(ExecutionRejection) { result = try engine.starts.apply(start, &change) } catch {
            switch (error, last) {
            case (.alreadyStarted, let last?): throw .alreadyExists(last)
            case (.alreadyEnded, let last?): throw .alreadyEnded(last)
            case (.otherStart, let last?): throw isRunning ? .alreadyExists(last) : .alreadyEnded(last)
            case (.removedID(let id), _): throw .removedID(id)
            case (.exhausted(let reason), _) where engine.scope.reachedQuota() != nil || error == .awaitsRoom:
                throw .quotaReached(reason)
            case (.exhausted, _):
                throw .limitExceeded(.runningCount, value: engine.runningCount + 1, max: change.limits.runningCountMax)
            case (.invalid(let reason), _): throw .invalid(reason)
            default: throw .invalid("the run cannot begin: \(error)")
            }
        }
        guard case .started(let run, _, _, _) = result else { invariantBroken("a start names its run") }
        return run
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    package mutating func add(_ options: RunOptions, _ rules: Rules) throws(CommandRejection) {
        try set(options, runsIDsOnce: rules.runsIDsOnce)
        // The input has the limit of Swift workflows.
        var checked = self
        checked.input = []
        if let reason = Validation.start(checked) { throw .invalid(reason) }
    }
}

extension Temporal.StartChildWorkflowExecutionCommandAttributes {
    mutating func add(_ options: RunOptions, parent: Execution, _ rules: Rules) throws(CommandRejection) {
        guard options.delayMilliseconds == 0 || rules.delaysChildren else {
            throw .invalid("a child cannot have a delay: sleep before its start")
        }
        guard options.idConflict == .fail else {
            throw .invalid("a child cannot replace a running workflow: end that first, or choose another id")
        }
        var start = request
        try start.add(options, rules)
        if let reason = start.searchAttributes?.swiftNameProblem(rules) { throw .invalid(reason) }
        if let reason = start.searchAttributes?.problem(parent.attributeTypes) { throw .invalid(reason) }
        workflowExecutionTimeout = start.workflowExecutionTimeout
        workflowRunTimeout = start.workflowRunTimeout
        workflowIDReusePolicy = options.idReuse == .unspecified ? .allowDuplicate : start.workflowIDReusePolicy
        memo = start.memo
        searchAttributes = start.searchAttributes
        priority = start.priority
        if let delay = start.workflowStartDelay {
            header = header.setting(header: SDKName.delayHeader, json: Array("\(delay.milliseconds)".utf8))
        }
    }
}

extension Execution {
    /// The memo in the terms of Raftoral's own API.
    package var memo: [String: Payload] {
        request.memo?.fields.compactMapValues { (try? Temporal.Payload(decoding: $0)).map { Payload($0) } } ?? [:]
    }

    /// The arguments of its start after the first one.
    package var furtherArguments: [Payload] {
        guard !isSwiftWorkflow, case .workflowExecutionStartedEventAttributes(let start)? = history[1]
        else { return [] }
        return (try? Temporal.Payloads(decoding: start.input))?.payloads.dropFirst().map { Payload($0) } ?? []
    }

    package var searchAttributes: [String: Payload] {
        request.searchAttributes?.indexedFields.mapValues { Payload($0) } ?? [:]
    }

    /// Names what clients of the public contract start functions by.
    @inlinable public static var functionQueue: String { SwiftStart.taskQueue }

    /// As `function`, with the records, which an ended run does not keep. Precondition: the history of such a run is whole.
    public var wholeFunction: WorkflowRun? {
        guard let function, !isRunning else { return function }
        let copy = Execution(id: function.id, state: state)
        copy.history = history
        copy.swift.followHistory()
        return copy.function
    }

    /// The run in the terms of Raftoral's own API. That of a worker has only its input and its end.
    public var outline: WorkflowRun? {
        if let function { return function }
        let copy = Execution(id: id, state: state)
        copy.state.function = FunctionState()
        for id in isRunning ? [1] : [1, history.count] { if let event = history.event(id) { copy.swift.follow(event) } }
        return copy.function
    }
}
