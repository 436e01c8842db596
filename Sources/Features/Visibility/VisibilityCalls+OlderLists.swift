import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages

// The list calls that Temporal had before `ListWorkflowExecutions`. The Go and Java SDKs still offer them.
extension VisibilityCalls {
    func listOpen(_ call: any ServiceCall, _ request: Temporal.ListOpenWorkflowExecutionsRequest) {
        guard call.accept(unless: request.startTimeFilter?.problem) else { return }
        var conditions = [Condition.status(in: [.running])] + (request.startTimeFilter?.conditions(.start) ?? [])
        switch request.filters {
        case .executionFilter(let filter): conditions += filter.conditions
        case .typeFilter(let filter): conditions.append(.column(.type, is: filter.name))
        case nil: break
        }
        list(
            and: conditions, in: request.namespaceName, pageSize: request.maximumPageSize, token: request.nextPageToken,
            for: call)
    }

    func listClosed(_ call: any ServiceCall, _ request: Temporal.ListClosedWorkflowExecutionsRequest) {
        guard call.accept(unless: request.startTimeFilter?.problem) else { return }
        if case .statusFilter(let filter) = request.filters, filter.status == .unspecified || filter.status == .running
        {
            return call.fail(.invalidArgument, "StatusFilter must be specified and must be not Running.")
        }
        var conditions =
            [Condition.status(in: [.running], isNegated: true)] + (request.startTimeFilter?.conditions(.close) ?? [])
        switch request.filters {
        case .executionFilter(let filter): conditions += filter.conditions
        case .typeFilter(let filter): conditions.append(.column(.type, is: filter.name))
        case .statusFilter(let filter): conditions.append(.status(in: [filter.status]))
        case nil: break
        }
        list(
            and: conditions, in: request.namespaceName, pageSize: request.maximumPageSize, token: request.nextPageToken,
            for: call)
    }

    func scanWorkflowExecutions(_ call: any ServiceCall, _ request: Temporal.ScanWorkflowExecutionsRequest) {
        guard let filter = filter(request.query, call) else { return }
        list(filter, in: request.namespaceName, pageSize: request.pageSize, token: request.nextPageToken, for: call)
    }
}

extension Temporal.WorkflowExecutionFilter {
    fileprivate var conditions: [Condition] {
        [.column(.workflowID, is: workflowID)] + (runID.isEmpty ? [] : [.column(.runID, is: runID)])
    }
}

extension Temporal.StartTimeFilter {
    private var earliest: (Int64, Int32) { earliestTime.map { ($0.seconds, $0.nanos) } ?? (.min, 0) }

    private var latest: (Int64, Int32) {
        guard let latestTime, latestTime != .never else { return (.max, 0) }
        return (latestTime.seconds, latestTime.nanos)
    }

    fileprivate var problem: String? {
        earliest > latest ? "EarliestTime in StartTimeFilter should not be larger than LatestTime." : nil
    }

    fileprivate func conditions(_ column: Column) -> [Condition] {
        func bound(_ time: (seconds: Int64, nanos: Int32)) -> Test.Bound {
            // Protobuf's times lie within these seconds.
            let seconds = max(-1 << 40, min(time.seconds, 1 << 40))
            return .init(value: .milliseconds(seconds * 1_000_000 + Int64(time.nanos) / 1_000, per: 1_000))
        }
        return [.column(column, .range(bound(earliest), bound(latest)))]
    }
}
