import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages

/// The state of one object. It is stored as an ended run of the kind `object`, so that splits, backups and restores carry it. That kind
/// has its own ids and never expires, and no command or list of workflows finds it. Moves and imports hold it like a running run.
///
/// The run has one event, `WorkflowExecutionStarted`, which each write replaces. Its input is the value, and its
/// `continued_execution_run_id` the version.
package struct ObjectState {
    package let run: Execution

    package init(_ run: Execution) { self.run = run }

    /// It has no value yet.
    init(of objectID: String, className: String, runID: String, _ id: RunID, at milliseconds: Int64) {
        var state = ExecutionState(
            runID: runID, request: .init(workflowID: objectID, workflowType: .init(name: className)),
            status: .completed, startedMilliseconds: milliseconds, closedMilliseconds: milliseconds,
            closedIndex: id.index)
        state.standalone = .object(StoredObject())
        run = Execution(id: id, state: state)
        // The totals count workflows, and a state is none.
        run.isCountedAsClosed = true
    }

    private var stored: StoredObject { if case .object(let stored)? = run.state.standalone { stored } else { .init() } }
    /// The run id of the call that has stored the value.
    package var version: String { stored.version }
    package var changedMilliseconds: Int64 { stored.changedMilliseconds }
    package var byteCount: Int { Int(stored.byteCount) }

    /// `Payloads` with one payload.
    package var value: [UInt8] {
        if case .workflowExecutionStartedEventAttributes(let start)? = run.history[1] { start.input } else { [] }
    }

    /// Continues the words "the state of 'id'".
    static func problem(in value: [UInt8]) -> String? {
        if let reason = ObjectID.problem(withStateByteCount: value.count) { return reason }
        let isOnePayload = (try? Temporal.Payloads(decoding: value))?.payloads.count == 1
        return value.isEmpty || isOnePayload ? nil : "is not one payload: correct the worker's marker"
    }

    func replace(by value: [UInt8], version: String, at milliseconds: Int64, index: LogIndex) {
        run.replaceHistory(by: EventLog())
        let start = Temporal.WorkflowExecutionStartedEventAttributes(
            workflowType: run.request.workflowType, input: value, continuedExecutionRunID: version)
        _ = run.add(.workflowExecutionStartedEventAttributes(start), at: milliseconds, index: index)
        run.state.standalone = .object(
            StoredObject(version: version, changedMilliseconds: milliseconds, byteCount: Int64(value.count)))
    }
}

extension RunName {
    package static func state(of objectID: String, in namespace: Namespace.Number) -> Self {
        .newest(RunKind.object.section(of: namespace), UTF8Key(objectID))
    }
}

extension ObjectKeys {
    func state(of objectID: String) -> ObjectState? { engine.lookUp(.object, id: objectID).map { ObjectState($0) } }

    /// - Parameter value: empty clears the state.
    func store(_ value: [UInt8], of objectID: String, by call: Execution, _ change: inout Change) {
        let known = state(of: objectID)?.run
        if value.isEmpty {
            if let known { remove(ObjectState(known), &change) }
            return
        }
        let run = known ?? insertState(of: objectID, className: call.request.workflowType.name, change)
        engine.update(run, &change) {
            ObjectState($0).replace(by: value, version: call.state.runID, at: $1.now, index: $1.index)
        }
    }

    func remove(_ state: ObjectState, _ change: inout Change) {
        if let hold = state.run.hold.current { engine.imports.didEnd(hold) }
        engine.update(state.run, &change) { run, change in
            run.hold.release(&change)
            _ = run.delete(&change)
        }
    }

    private func insertState(of objectID: String, className: String, _ change: borrowing Change) -> Execution {
        let id = RunID(group: engine.group, index: change.index)
        invariant(engine.cache[id.index] == nil, "the entry that completes a call has begun no run yet")
        let runID = change.makeRunID(objectID, seed: change.entropy)
        let run = ObjectState(of: objectID, className: className, runID: runID, id, at: change.now).run
        engine.insert(run)
        return run
    }
}
