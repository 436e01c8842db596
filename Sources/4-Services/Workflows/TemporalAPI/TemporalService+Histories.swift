import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

// Reading histories: page by page, and waiting for what comes next. This is how clients wait for results.
extension TemporalService {
    /// Clients that show histories to people. They get no events of a transient task, so that the failure that the task repeats
    /// stays the last event. SDKs get these events, because workers fetch the pages of a task with the same call.
    private static let viewers: Set = ["temporal-cli", "temporal-ui"]
    /// No history comes near this id, and sums of lower ones cannot overflow.
    static let impossibleEventID: Int64 = 1 << 40

    func history(_ call: any ServiceCall, _ request: Temporal.GetWorkflowExecutionHistoryRequest) {
        guard call.accept(request.execution) else { return }
        workflows.read(for: call) { _ in
            guard request.historyEventFilterType == .closeEvent || !isFromLostTime(request.nextPageToken) else {
                let message =
                    "time went back in a restore or promotion, so earlier pages may have lost events: read again without next_page_token"
                return call.fail(GRPCStatus(.failedPrecondition, message), details: .reason(.historyRewound))
            }
            let token = request.nextPageToken == Self.firstPageToken ? [] : request.nextPageToken
            find(request.execution, token, skipsExported: request.skipArchival, call) { run, first in
                if !answer(request, run, first, call) { wait(for: run, first, request, call) }
            }
        }
    }

    /// Makes a reader ask again, from a node that does not know its run.
    private static let firstPageToken = HistoryPosition(nextEventID: 1).encoded()

    func emptyPage(for request: Temporal.GetWorkflowExecutionHistoryRequest) -> [UInt8]? {
        guard request.waitNewEvent else { return nil }
        let token = request.nextPageToken.isEmpty ? Self.firstPageToken : request.nextPageToken
        return Temporal.GetWorkflowExecutionHistoryResponse(nextPageToken: token).encoded()
    }

    /// After a rewind, other events get the ids of the lost ones.
    private func isFromLostTime(_ token: [UInt8]) -> Bool {
        guard let rewind = engine.rewinds.last, let position = try? HistoryPosition(decoding: token) else {
            return false
        }
        return rewind.hasLost(entry: position.seenIndex, after: position.rewoundIndex)
    }

    private func position(_ next: Int64, in run: Execution) -> HistoryPosition {
        HistoryPosition(
            run: run.id.index, nextEventID: next,
            seenIndex: run.changedIndex > 0
                ? run.changedIndex : engine.changedIndex > 0 ? engine.changedIndex : workflows.group.appliedIndex,
            rewoundIndex: engine.rewoundIndex)
    }

    /// Gives `body` the run, and the event with which the reader continues.
    func find(
        _ execution: Temporal.WorkflowExecution?, _ token: [UInt8], skipsExported: Bool = false,
        _ call: any ServiceCall, _ body: @escaping (_ run: Execution, _ first: Int64) -> Void
    ) {
        // Most callers wait for the result of a run that has just begun.
        if token.isEmpty, let execution,
            let run = engine.run(workflowID: execution.workflowID, runID: execution.runID, in: namespaceNumber),
            run.isRunning
        {
            return body(run, 1)
        }
        let isAnywhere = !skipsExported && workflows.exportsRuns(namespace)
        if token.isEmpty, isAnywhere {
            return workflows.findAnywhere(execution, in: namespace, for: call) { body($0, 1) }
        }
        guard !token.isEmpty else { return runs.find(execution, in: namespace, for: call) { body($0, 1) } }
        guard let position = try? HistoryPosition(decoding: token), position.run > 0,
            (1..<Self.impossibleEventID).contains(position.nextEventID)
        else {
            return call.fail(.invalidArgument, "next_page_token is not one that this cluster gave")
        }
        let asked = execution ?? Temporal.WorkflowExecution()
        if !asked.workflowID.isEmpty, engine.namespaces[namespace]?.owns(id: asked.workflowID) == false {
            return call.failAsMoved()
        }
        func resume(_ run: Execution) {
            let advice = "repeat the request that returned the token, or begin without a token"
            guard asked.runID.isEmpty || asked.runID == run.execution.runID else {
                return call.fail(
                    codeOfForeignPageToken(for: asked), "next_page_token is not of run \(asked.runID): \(advice)")
            }
            guard asked.workflowID.isEmpty || asked.workflowID.isExactly(run.execution.workflowID) else {
                return call.fail(.notFound, "next_page_token is of no run of '\(asked.workflowID)': \(advice)")
            }
            body(run, position.nextEventID)
        }
        guard isAnywhere else { return runs.find(.index(position.run), in: namespace, for: call, resume) }
        workflows.findAnywhere(asked, as: .index(position.run), in: namespace, for: call, resume)
    }

    /// False: there is nothing yet, and the reader waits.
    private func answer(
        _ request: Temporal.GetWorkflowExecutionHistoryRequest, _ run: Execution, _ first: Int64,
        _ call: any ServiceCall
    ) -> Bool {
        // A first page of only the one event that stays in memory would cost the reader a further call.
        let first = max(1, first)
        guard request.historyEventFilterType == .closeEvent || run.history.has(first) && run.history.has(first + 1)
        else {
            if call.postpones(answerByteCount: min(run.history.byteCount, Execution.pageByteCountMax)) { return true }
            runs.withEvents(of: run, from: first, for: call) { page(request, run, first, call).map(call.respond) }
            return true
        }
        return call.postpones(answerByteCount: run.pageByteCount(request, from: first))
            || page(request, run, first, call).map(call.respond) != nil
    }

    /// Nil: there is nothing yet, and the reader waits.
    private func page(
        _ request: Temporal.GetWorkflowExecutionHistoryRequest, _ run: Execution, _ first: Int64,
        _ call: any ServiceCall
    ) -> Temporal.GetWorkflowExecutionHistoryResponse? {
        if request.historyEventFilterType == .closeEvent {
            // Temporal's command line expects a last event of each run whose status is not `running`.
            if run.isPaused, !request.waitNewEvent, run.history.has(run.history.count) {
                return .init(history: run.closeEvent(followsRuns: true))
            }
            if run.isRunning { return nil }
            return .init(
                history: run.closeEvent(followsRuns: call.supports("follows-next-run-id")), archived: run.isExported,
                propagatedNexusSerializationContext: run.request.propagatedNexusSerializationContext)
        }
        // Who waits gets no events that may yet get other ids.
        if request.waitNewEvent, run.isRunning, first > run.history.count { return nil }
        let countMax = request.maximumPageSize > 0 ? Int(request.maximumPageSize) : Execution.pageEventCountMax
        let isStoredOnly = request.waitNewEvent || (run.hasTransientTask && Self.viewers.contains(call.clientName))
        let page = run.page(from: first, countMax: countMax, storedOnly: isStoredOnly)
        var next = page.next
        // On an open run the reader may continue to wait.
        if next == nil, request.waitNewEvent, run.isRunning { next = run.history.count + 1 }
        return .init(
            history: page.events, nextPageToken: next.map { position($0, in: run).encoded() } ?? [],
            archived: run.isExported,
            propagatedNexusSerializationContext: run.request.propagatedNexusSerializationContext)
    }

    private func wait(
        for run: Execution, _ first: Int64, _ request: Temporal.GetWorkflowExecutionHistoryRequest,
        _ call: any ServiceCall
    ) {
        let position = position(first, in: run)
        let giveEmptyPage = {
            // A request for the close event waits once in any case, and continues only with `wait_new_event`.
            let token = request.waitNewEvent ? position.encoded() : []
            call.respond(Temporal.GetWorkflowExecutionHistoryResponse(nextPageToken: token))
        }
        runs.wait(
            for: run, followsChanges: request.historyEventFilterType != .closeEvent,
            namesRun: request.execution?.runID.isEmpty == false || !request.nextPageToken.isEmpty,
            endsAtMove: request.waitNewEvent && !workflows.callsFollowMoves, call,
            timeout: (runs.longPoll(for: call), giveEmptyPage)
        ) { run, _ in answer(request, run, first, call) }
    }
}

extension Execution {
    /// About the size of the answer, without building it. It is 0 while the reader has to wait.
    fileprivate func pageByteCount(_ request: Temporal.GetWorkflowExecutionHistoryRequest, from first: Int64) -> Int {
        if request.historyEventFilterType == .closeEvent {
            return isRunning ? 0 : history.slice(from: history.count, through: history.count).count
        }
        guard first <= history.count else { return 0 }
        let countMax = request.maximumPageSize > 0 ? Int(request.maximumPageSize) : Self.pageEventCountMax
        let last = history.pageEnd(from: first, countMax: countMax, byteCountMax: Self.pageByteCountMax)
        return history.slice(from: first, through: last).count
    }

    /// The pending task repeats one that failed, or only brings updates. Its events may never be stored.
    fileprivate var hasTransientTask: Bool { workflowTask.pending?.isTransient ?? false }

    /// The number of events that are stored, or will be when the pending task ends.
    package var lastingEventCount: Int64 { hasTransientTask ? history.count : visibleEventCount }
}
