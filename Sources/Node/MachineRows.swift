import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRaft
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflow

// The workflow machine's state as rows of the state store, and back.

extension MachineContent {
    /// Of the machine whose rows these are.
    init(_ stored: StoredState, group: GroupID) throws(ImpossibleContent) {
        self.init()
        revision = stored.head.revision
        var own = stored.records[...]
        for run in stored.runs {
            let records = own.prefix { $0.run == run.index }
            own = own.dropFirst(records.count)
            runs.append(try WorkflowRun(run, Array(records), group: group))
        }
        guard own.isEmpty else { throw ImpossibleContent("records of a run that is not there") }
        variables = stored.variables.map { ($0.key, Variable(value: $0.value, revision: $0.revision)) }
        firstAnswer = stored.firstAnswer
        answers = stored.answers.map {
            RememberedAnswer(
                sequence: $0.sequence, kindCode: $0.kindCode, requestID: $0.requestID, flag: $0.flag,
                revision: $0.revision)
        }
        origins = stored.origins.map { ($0.node, $0.window) }
        settings = stored.blob
        requests = stored.requests.map {
            RequestPiece(end: $0.end, newestMilliseconds: $0.newestMilliseconds, entries: $0.entries)
        }
    }
}

extension WorkflowGroupMachine {
    /// Everything that the machine knows when the store has to begin anew, otherwise what has changed.
    func fill(_ batch: inout StateBatch) {
        wantsStoring = false
        batch.head.revision = machine.revision
        let changes = machine.takeChanges()
        if mustReplaceStored || batch.replacesMachine {
            mustReplaceStored = false
            batch.replacesMachine = true
            // What was forgotten before the first batch is nowhere else any more.
            for run in machine.allRuns() + changes.forgotten {
                batch.runs.append(StoredRun(run))
                for record in run.records { batch.records.append(StoredRunRecord(record, of: run)) }
            }
            batch.variables = machine.allVariables().map(StoredVariable.init)
            batch.answers = machine.answers(from: 0).map(StoredAnswer.init)
            batch.requests = machine.requests(from: 0).map(StoredRequests.init)
        } else {
            for (_, run) in changes.runs.sorted(by: { $0.key < $1.key }) { batch.runs.append(StoredRun(run)) }
            for (_, changed) in changes.records.sorted(by: { $0.key < $1.key }) {
                for position in changed.positions {
                    guard let record = changed.run.record(at: position) else { continue }
                    batch.records.append(StoredRunRecord(record, of: changed.run))
                }
            }
            for key in changes.variables {
                guard let variable = machine.variable(key) else {
                    batch.removedVariables.append(key)
                    continue
                }
                batch.variables.append(StoredVariable(key, variable))
            }
            batch.answers = machine.answers(from: changes.firstNewAnswer).map(StoredAnswer.init)
            batch.requests = machine.requests(from: changes.firstNewRequest).map(StoredRequests.init)
        }
        batch.forgottenRuns = changes.forgotten.map(\.id.index)
        batch.firstAnswer = machine.firstAnswer
        batch.firstRequest = machine.firstRequest
        batch.blob = machine.storedSettings
        fillExecutions(of: &batch, replacesAll: batch.replacesMachine)
        batch.handedOverRuns = changes.handedOver
        batch.schemaVersion = schemaVersion
        batch.origins = machine.originWindows().map { StoredProposals(node: $0.node, window: $0.window) }
    }
}

extension WorkflowGroupMachine {
    /// The oldest that can hold the state, so that the programs of the cluster's level can read it.
    private var schemaVersion: Int64 {
        if executions.storedState != nil { return StateBatch.engineSchemaVersion }
        if executions.keepsFunctions { return StateBatch.functionsSchemaVersion }
        return !executions.isUnused ? 3 : machine.settings != nil ? 2 : 1
    }

    private func fillExecutions(of batch: inout StateBatch, replacesAll: Bool) {
        let changes = executions.takeChanges(isWhole: replacesAll)
        batch.executions = changes.changed.map(StoredExecutionRow.init)
        batch.forgottenExecutions = changes.forgotten
        batch.newestForgottenExecution = executions.newestForgotten
        batch.engine = executions.storedState?.encoded()
        batch.resetPieces = executions.resetPieces.all
        batch.searchAttributes = executions.searchAttributes.mapValues(\.rawValue)
    }
}

extension StoredExecutionRow {
    init(_ stored: StoredExecution) {
        let state = stored.state
        self.init(
            index: stored.index, workflowID: state.request.workflowID, runID: state.runID,
            type: state.request.workflowType?.name ?? "", status: state.status.name,
            startedMilliseconds: state.startedMilliseconds, closedMilliseconds: state.closedMilliseconds,
            state: state.encoded(), firstEventID: stored.firstEventID, events: stored.events)
    }
}

extension StoredExecution {
    init(_ row: StoredExecutionRow) throws(ImpossibleContent) {
        do throws(DecodingFailure) {
            self.init(
                index: row.index, state: try ExecutionState(stored: row.state), firstEventID: row.firstEventID,
                events: row.events)
        } catch {
            throw ImpossibleContent("the state of run \(row.index): \(error.description)")
        }
    }
}

extension StoredRun {
    /// What the views of a backup show of the run of a function.
    static let ofFunction: BackupFile.FunctionReader = { row, events throws(StorageError) in
        guard let state = try? ExecutionState(stored: row.state), state.function != nil else { return nil }
        var row = row
        row.events = try events()
        guard let found = try? Execution(StoredExecution(row), group: .firstWorkflows).wholeFunction else { return nil }
        return (StoredRun(found), found.records.map { StoredRunRecord($0, of: found) })
    }

    init(_ run: WorkflowRun) {
        self.init(
            index: run.id.index, workflowID: run.workflowID, type: run.type, version: run.version,
            status: "\(run.status)", statusCode: run.status.rawValue, input: StoredPayload(run.input),
            requestID: run.requestID, startedMilliseconds: run.startedMilliseconds, owner: run.owner,
            ownerIncarnation: run.ownerIncarnation, epoch: run.epoch, stalled: run.stalled,
            endedMilliseconds: run.endedMilliseconds, endedIndex: run.endedIndex,
            result: run.result.map(StoredPayload.init), failure: run.failure, isRemembered: true,
            trace: run.trace?.description ?? "")
    }
}

extension StoredRunRecord {
    init(_ record: HistoryEvent, of run: WorkflowRun) {
        self.init(
            run: run.id.index, position: record.position, kind: record.kind.description,
            kindCode: record.kind.rawValue, key: record.key, value: record.value.map(StoredPayload.init),
            failure: record.failure, attempt: record.attempt, epoch: record.epoch, index: record.index,
            timeMilliseconds: record.timeMilliseconds, fireAtMilliseconds: record.fireAtMilliseconds,
            isPending: record.isPending)
    }
}

extension StoredVariable {
    init(_ key: String, _ variable: Variable) {
        self.init(key: key, value: variable.value, revision: variable.revision)
    }
}

extension StoredAnswer {
    init(_ answer: RememberedAnswer) {
        self.init(
            sequence: answer.sequence, kindCode: answer.kindCode, requestID: answer.requestID, flag: answer.flag,
            revision: answer.revision)
    }
}

extension StoredRequests {
    init(_ piece: RequestPiece) {
        self.init(end: piece.end, newestMilliseconds: piece.newestMilliseconds, entries: piece.entries)
    }
}

extension StoredPayload {
    init(_ payload: Payload) { self.init(encoding: payload.encoding, data: payload.data) }
}

extension Payload {
    init(_ stored: StoredPayload) { self.init(encoding: stored.encoding, data: stored.data) }
}

extension WorkflowRun {
    convenience init(
        _ stored: StoredRun, _ records: [StoredRunRecord], group: GroupID
    ) throws(ImpossibleContent) {
        guard let status = WorkflowStatus(rawValue: stored.statusCode) else {
            throw ImpossibleContent("status \(stored.statusCode) of run \(stored.index)")
        }
        var known: [HistoryEvent] = []
        known.reserveCapacity(records.count)
        for record in records { known.append(try HistoryEvent(record)) }
        try self.init(
            group: group, index: stored.index,
            start: Command.Start(
                workflowID: stored.workflowID, type: stored.type, version: stored.version,
                input: Payload(stored.input), owner: stored.owner, ownerIncarnation: stored.ownerIncarnation,
                requestID: stored.requestID, trace: TraceContext(stored.trace)),
            startedMilliseconds: stored.startedMilliseconds, status: status, epoch: stored.epoch,
            stalled: stored.stalled, endedMilliseconds: stored.endedMilliseconds, endedIndex: stored.endedIndex,
            result: stored.result.map(Payload.init), failure: stored.failure, records: known)
    }
}

extension HistoryEvent {
    init(_ stored: StoredRunRecord) throws(ImpossibleContent) {
        guard let kind = HistoryEventKind(rawValue: stored.kindCode) else {
            throw ImpossibleContent("a record of kind \(stored.kindCode)")
        }
        self.init(
            position: stored.position, kind: kind, key: stored.key, value: stored.value.map(Payload.init),
            failure: stored.failure, attempt: stored.attempt, epoch: stored.epoch, index: stored.index,
            timeMilliseconds: stored.timeMilliseconds, fireAtMilliseconds: stored.fireAtMilliseconds,
            isPending: stored.isPending)
    }
}
