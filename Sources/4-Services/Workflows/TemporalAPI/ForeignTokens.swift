import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport

/// A task token of Temporal's server.
struct TemporalToken {
    let workflowID: String
    let runID: String
    private let fields: NumberedFields

    /// Its first fields are the id of a namespace, a workflow id, a run id, the id of an event, an attempt and an activity id.
    init?(_ bytes: [UInt8]) {
        let fields = NumberedFields(bytes.prefix(16 << 10))
        let texts = [fields.text(1), fields.text(2), fields.text(3)]
        guard (16...36).contains(texts[0].utf8.count), texts.allSatisfy({ Validation.name($0, "Id") == nil }) else {
            return nil
        }
        (workflowID, runID, self.fields) = (texts[1], texts[2], fields)
    }

    /// Returns nil unless the attempt was under way at the import, and still is. An attempt that began here may have the same number.
    func translated(in run: Execution) -> TaskToken? {
        guard run.isRunning, let activity = run.activities.element(ofEvent: Int64(clamping: fields.number(4) ?? 0)),
            fields.number(5) == UInt64(clamping: activity.attempt),
            fields.text(6).isExactly(activity.attributes.activityID)
        else { return nil }
        let token = run.token(of: activity)
        return token.isOfImportedAttempt ? token : nil
    }
}

extension TaskToken {
    /// The first entry of a log hands out no task.
    var isOfImportedAttempt: Bool { startedIndex == 1 }
}

// Reports with the tokens of the server that a run was imported from. `NOT_FOUND` would make their callers drop a result.
extension TemporalService {
    private static var advice: GRPCStatus {
        GRPCStatus(
            .invalidArgument,
            "the task token is not one that this cluster gave: if the activity is still open, complete it by id")
    }

    /// Calls `report` again with this cluster's token for the same attempt, or fails the call.
    func translate<Request: TaskReport>(
        _ request: Request, _ call: any ServiceCall, for report: @escaping (any ServiceCall, Request) -> Void
    ) {
        findRun(ofForeign: request.taskToken, call) { foreign, run in
            guard !run.isHeld else { return call.fail(.unavailable, run.hold.refusal) }
            guard let token = foreign.translated(in: run) else { return call.fail(Self.advice) }
            var request = request
            request.taskToken = token.encoded()
            report(call, request)
        }
    }

    package func refuse(token: [UInt8], _ call: any ServiceCall) {
        findRun(ofForeign: token, call) { _, _ in call.fail(Self.advice) }
    }

    /// During a move from Temporal's server, programs ask the other server after `NOT_FOUND`.
    private func findRun(
        ofForeign bytes: [UInt8], _ call: any ServiceCall, _ body: @escaping (TemporalToken, Execution) -> Void
    ) {
        guard let token = TemporalToken(bytes) else {
            return call.fail(.invalidArgument, "the task token is not one that this cluster gave")
        }
        workflows.read(for: call) { _ in
            runs.lookUp(.workflow(id: token.workflowID, runID: token.runID), in: namespace, for: call) { run in
                if let run { return body(token, run) }
                call.fail(.notFound, "the task token is from Temporal's server, and its run is not here: report there")
            }
        }
    }

    /// As `call.succeeded`, for a report about an activity.
    func succeeded(_ result: Result<ExecutionResult, CommandError>, of token: TaskToken?, _ call: any ServiceCall)
        -> ExecutionResult?
    {
        guard case .success(.refused(.notFound(let reason))) = result, let token,
            let space = engine.namespaces[namespace],
            space.record.journal?.id.isEmpty == false
        else { return call.succeeded(result) }
        refuse(token, in: space, call, ifOwn: reason)
        return nil
    }

    /// The token of another Raftoral cluster has neither a run id nor an attempt, so it cannot be translated. A stale token of this
    /// cluster must still get `NOT_FOUND`, by which a worker cancels its activity.
    private func refuse(_ token: TaskToken, in space: Namespace, _ call: any ServiceCall, ifOwn reason: String) {
        guard !token.isOfImportedAttempt else { return call.fail(Self.advice) }
        let (number, event) = (space.number, token.scheduledEventID)
        if let run = engine.cache[token.run], run.workflowHash == token.workflowHash,
            run.activities.element(ofEvent: event).map({ run.token(of: $0).isOfImportedAttempt }) != true
        {
            return call.fail(.notFound, reason)
        }
        guard !space.isClosed || space.record.journal?.isUnfinished != true else {
            return call.fail(.unavailable, "namespace '\(namespace)' is being imported: try again after the import")
        }
        runs.scan(for: call, of: number) { database throws(StorageError) in
            try TransferRows.hasAttempt(ofEvent: event, in: number, database)
        } completion: { mayBeImported in
            if mayBeImported { call.fail(Self.advice) } else { call.fail(.notFound, reason) }
        }
    }
}
