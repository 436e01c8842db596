import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A description, and a row of a list, follow from as many events of the history as they count.
struct DescriptionPredictions {
    let auditor: Auditor

    func check(_ evidence: Evidence) {
        for call in auditor.traffic.all(Temporal.DescribeWorkflowExecutionRequest.self) {
            guard let response = call.response, let info = response.workflowExecutionInfo,
                let run = evidence[info.execution?.runID ?? ""], auditor.predicts(run),
                info.historyLength <= run.events.count || !run.isOpen
            else { continue }
            let expect = Expectation(auditor, .readsAreExact, of: run.workflowID, "the description of \(run.name)")
            expect.fields(info.execution, call.request.execution ?? .init())
            check(info, of: run, expect)
            expect.fields(
                response.executionConfig,
                .init(
                    taskQueue: run.start.taskQueue,
                    workflowExecutionTimeout: .shortest(run.start.workflowExecutionTimeout),
                    workflowRunTimeout: .shortest(run.start.workflowRunTimeout),
                    defaultWorkflowTaskTimeout: run.start.workflowTaskTimeout,
                    userMetadata: run.events[0].userMetadata))
            if run.isSample, info.status == .running {
                checkOpen(response, length: Int(info.historyLength), of: run, expect)
            }
        }
    }

    func check(_ info: Temporal.WorkflowExecutionInfo, of run: Run, _ expect: Expectation) {
        let (memo, attributes) = run.properties(after: Int(info.historyLength))
        let isOpen = [.running, .paused].contains(info.status)
        var head = info
        head.searchAttributes = []
        expect.fields(
            head,
            .init(
                execution: run.execution, type: run.start.workflowType,
                closeTime: isOpen ? .init() : run.end?.eventTime,
                status: isOpen ? info.status : run.status, historyLength: isOpen ? 0 : Int64(run.events.count),
                memo: Temporal.Memo(fields: memo).encoded(),
                taskQueue: run.start.taskQueue?.name ?? "", firstRunID: run.start.firstExecutionRunID))
        expect.equal("start time", info.startTime?.inMilliseconds, run.beginTime)
        guard run.isSample else { return }
        let shown = info.attributes.filter { !$0.key.hasPrefix("Temporal") && $0.key != "BuildIds" }
        expect.equal(
            "search attributes", Temporal.SearchAttributes(indexedFields: shown).encoded(),
            Temporal.SearchAttributes(indexedFields: attributes).encoded())
        expect.equal("execution time", info.executionTime?.inMilliseconds, run.executionTime)
        expect.equal("parent", info.parentExecution, run.start.parentWorkflowExecution)
        expect.equal("root", info.rootExecution, run.start.rootWorkflowExecution ?? run.execution)
        expect.equal("priority", info.priority, run.start.priority)
        expect.equal(
            "duration", info.executionDuration.inMilliseconds,
            max(0, (info.closeTime?.inMilliseconds ?? 0) - run.executionTime))
    }

    private func checkOpen(
        _ response: Temporal.DescribeWorkflowExecutionResponse, length: Int, of run: Run, _ expect: Expectation
    ) {
        let extended = response.workflowExtendedInfo ?? .init()
        expect.equal("execution deadline", extended.executionExpirationTime?.inMilliseconds ?? .max, run.chainDeadline)
        if run.deadline < .max {
            expect.equal("run deadline", extended.runExpirationTime?.inMilliseconds, run.deadline)
        }
        // During a workflow task, the state is ahead of the history.
        guard response.pendingWorkflowTask?.state != .started else { return }
        let then = Run(workflowID: run.workflowID, runID: run.runID, events: Array(run.events.prefix(length)))
        let open = then.steps.filter { $0.end == nil }
        expect.equal("request to cancel", extended.cancelRequested, then.isAskedToCancel)
        expect.equal(
            "activities", response.pendingActivities.map(\.activityID).sorted(),
            open.compactMap(\.activity?.activityID).sorted())
        let children: [Temporal.PendingChildExecutionInfo] = open.compactMap { step in
            step.child.map {
                .init(
                    workflowID: $0.workflowID, runID: step.childRunID ?? "",
                    workflowTypeName: $0.workflowType?.name ?? "",
                    initiatedID: step.begin.eventID, parentClosePolicy: $0.parentClosePolicy)
            }
        }
        expect.equal("children", response.pendingChildren, children)
    }
}

extension Temporal.WorkflowExecutionInfo {
    var attributes: [String: Temporal.Payload] {
        (try? Temporal.SearchAttributes(decoding: searchAttributes))?.indexedFields ?? [:]
    }
}

extension Run {
    /// The memo and the search attributes after so many events. A null removes its key.
    func properties(after count: Int) -> (memo: [String: [UInt8]], attributes: [String: Temporal.Payload]) {
        var memo = (try? Temporal.Memo(decoding: start.memo))?.fields ?? [:]
        var attributes = (try? Temporal.SearchAttributes(decoding: start.searchAttributes))?.indexedFields ?? [:]
        for event in events.prefix(count) {
            switch event.attributes {
            case .workflowPropertiesModifiedEventAttributes(let change):
                memo.merge(change.upsertedMemo?.fields ?? [:]) { $1 }
            case .upsertWorkflowSearchAttributesEventAttributes(let change):
                attributes.merge(change.searchAttributes?.indexedFields ?? [:]) { $1 }
            default: break
            }
        }
        let null = Array("null".utf8)
        return (
            memo.filter { (try? Temporal.Payload(decoding: $0.value))?.data != null },
            attributes.filter { $0.value.data != null }
        )
    }
}
