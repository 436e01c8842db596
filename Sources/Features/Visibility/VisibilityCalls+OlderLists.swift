import RaftoralRouter
import RaftoralTemporalMessages

// The list calls that Temporal had before `ListWorkflowExecutions`. The Go and Java SDKs still offer them.
extension VisibilityCalls {
    func listOpenWorkflowExecutions(_ call: any ServiceCall, _ request: Temporal.ListOpenWorkflowExecutionsRequest) {
        guard call.accept(unless: request.startTimeFilter?.problem) else { return }
        list(call, pageSize: request.maximumPageSize, token: request.nextPageToken) { info in
            guard info.status == .running, request.startTimeFilter?.contains(info.startTime) != false else {
                return false
            }
            return switch request.filters {
            case .executionFilter(let filter): filter.matches(info.execution)
            case .typeFilter(let filter): filter.name == info.type?.name
            case nil: true
            }
        }
    }

    func listClosedWorkflowExecutions(
        _ call: any ServiceCall, _ request: Temporal.ListClosedWorkflowExecutionsRequest
    ) {
        guard call.accept(unless: request.startTimeFilter?.problem) else { return }
        if case .statusFilter(let filter) = request.filters, filter.status == .unspecified || filter.status == .running
        {
            return call.fail(.invalidArgument, "StatusFilter must be specified and must be not Running.")
        }
        list(call, pageSize: request.maximumPageSize, token: request.nextPageToken) { info in
            guard info.status != .running, request.startTimeFilter?.contains(info.closeTime) != false else {
                return false
            }
            return switch request.filters {
            case .executionFilter(let filter): filter.matches(info.execution)
            case .typeFilter(let filter): filter.name == info.type?.name
            case .statusFilter(let filter): filter.status == info.status
            case nil: true
            }
        }
    }

    func scanWorkflowExecutions(_ call: any ServiceCall, _ request: Temporal.ScanWorkflowExecutionsRequest) {
        listWorkflowExecutions(
            call,
            .init(
                namespace: request.namespace, pageSize: request.pageSize, nextPageToken: request.nextPageToken,
                query: request.query))
    }
}

extension Temporal.WorkflowExecutionFilter {
    fileprivate func matches(_ execution: Temporal.WorkflowExecution?) -> Bool {
        workflowID == execution?.workflowID && (runID.isEmpty || runID == execution?.runID)
    }
}

extension Temporal.StartTimeFilter {
    /// The beginning of the year 1, which is how Go programs send a time that they have not set.
    private static let unsetSeconds: Int64 = -62_135_596_800

    private var earliest: (Int64, Int32) { earliestTime.map { ($0.seconds, $0.nanos) } ?? (.min, 0) }

    private var latest: (Int64, Int32) {
        guard let latestTime, (latestTime.seconds, latestTime.nanos) != (Self.unsetSeconds, 0) else { return (.max, 0) }
        return (latestTime.seconds, latestTime.nanos)
    }

    fileprivate var problem: String? {
        earliest > latest ? "EarliestTime in StartTimeFilter should not be larger than LatestTime." : nil
    }

    fileprivate func contains(_ time: Temporal.Timestamp?) -> Bool {
        guard let time else { return false }
        return earliest <= (time.seconds, time.nanos) && (time.seconds, time.nanos) <= latest
    }
}
