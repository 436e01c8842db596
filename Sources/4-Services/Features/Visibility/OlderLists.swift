import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages

// The list calls that Temporal had before `ListWorkflowExecutions`. The Go and Java SDKs still offer them.
extension Temporal.ListOpenWorkflowExecutionsRequest: ListRequest {
    func listing(for call: any ServiceCall) -> Listing? {
        guard call.accept(unless: startTimeFilter?.problem) else { return nil }
        var conditions = [Condition.status(in: [.running])] + (startTimeFilter?.conditions(.start) ?? [])
        switch filters {
        case .executionFilter(let filter): conditions += filter.conditions
        case .typeFilter(let filter): conditions.append(.column(.type, is: filter.name))
        case nil: break
        }
        return Listing(conditions: conditions, pageSize: maximumPageSize, token: nextPageToken)
    }
}

extension Temporal.ListClosedWorkflowExecutionsRequest: ListRequest {
    func listing(for call: any ServiceCall) -> Listing? {
        guard call.accept(unless: startTimeFilter?.problem) else { return nil }
        if case .statusFilter(let filter) = filters, filter.status == .unspecified || filter.status == .running {
            call.fail(.invalidArgument, "StatusFilter must be specified and must be not Running.")
            return nil
        }
        var conditions =
            [Condition.status(in: [.running], isNegated: true)] + (startTimeFilter?.conditions(.close) ?? [])
        switch filters {
        case .executionFilter(let filter): conditions += filter.conditions
        case .typeFilter(let filter): conditions.append(.column(.type, is: filter.name))
        case .statusFilter(let filter): conditions.append(.status(in: [filter.status]))
        case nil: break
        }
        return Listing(conditions: conditions, pageSize: maximumPageSize, token: nextPageToken)
    }
}

extension Temporal.ScanWorkflowExecutionsRequest: ListRequest {
    func listing(for call: any ServiceCall) -> Listing? {
        call.accept(query: query).map { Listing(filter: $0, pageSize: pageSize, token: nextPageToken) }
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
