import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflow

// Lists of runs, newest first: those of SDK workers and those of functions inside nodes.
extension TemporalService {
    private static let pageSizeMax = 1_000
    /// A page ends with the run that exceeds this.
    private static let pageByteCount = 1 << 20
    /// So many runs are looked at before others have their turn on the loop.
    private static let sliceCount = 5_000
    /// So many for one page of a list: whoever finds little continues from there.
    private static let visitCountMax = 20_000

    func listWorkflowExecutions(_ call: any ServiceCall, _ request: Temporal.ListWorkflowExecutionsRequest) {
        guard check(request.namespace, call), let filter = filter(request.query, call) else { return }
        list(call, pageSize: request.pageSize, token: request.nextPageToken) { filter.matches($0) }
    }

    /// Answers with one page of the runs that match. The responses of all list calls have the same fields.
    func list(
        _ call: any ServiceCall, pageSize: Int32, token: [UInt8],
        where matches: @escaping (Temporal.WorkflowExecutionInfo) -> Bool
    ) {
        let limit = pageSize > 0 ? min(Int(pageSize), Self.pageSizeMax) : Self.pageSizeMax
        let position = token.isEmpty ? nil : (try? HistoryPosition(decoding: token))?.run
        guard token == position.map({ HistoryPosition(run: $0).encoded() }) ?? [] else {
            return call.fail(
                .invalidArgument, "next_page_token is not from a list of this cluster: begin again without a token")
        }
        read(for: call) { machine in
            let runs = NewestRuns(machine, group.workflowMachine, below: position)
            var found: [Temporal.WorkflowExecutionInfo] = []
            var (visitedCount, byteCount) = (0, 0)
            func respond(next: LogIndex?) {
                call.respond(
                    Temporal.ListWorkflowExecutionsResponse(
                        executions: found, nextPageToken: next.map { HistoryPosition(run: $0).encoded() } ?? []))
            }
            visit(runs, call) { run in
                let info = run.info
                if matches(info) {
                    found.append(info)
                    byteCount += info.encoded().count
                }
                visitedCount += 1
                let isFull =
                    found.count >= limit || byteCount > Self.pageByteCount || visitedCount >= Self.visitCountMax
                if isFull { respond(next: run.index) }
                return !isFull
            } end: {
                respond(next: nil)
            }
        }
    }

    func countWorkflowExecutions(_ call: any ServiceCall, _ request: Temporal.CountWorkflowExecutionsRequest) {
        guard check(request.namespace, call), let filter = filter(request.query, call) else { return }
        read(for: call) { machine in
            var counted: [String: Int64] = [:]
            visit(NewestRuns(machine, group.workflowMachine, below: nil), call) { run in
                let info = run.info
                if filter.matches(info) { counted[info.status.name, default: 0] += 1 }
                return true
            } end: {
                call.respond(response(counted, filter))
            }
        }
    }

    /// Shows `body` one run after the other until it returns false. Others have their turn on the loop in between.
    private func visit(
        _ runs: NewestRuns, _ call: any ServiceCall, _ body: @escaping (ListedRun) -> Bool, end: @escaping () -> Void
    ) {
        guard !call.isCancelled else { return }
        var runs = runs
        for _ in 0..<Self.sliceCount {
            switch runs.next() {
            case .run(let run): if !body(run) { return }
            case .end: return end()
            case .inStore(let index):
                return node.forgottenRuns(before: index, limit: NewestRuns.pageSize, of: group) { result in
                    switch result {
                    case .success(let page):
                        runs.add(page)
                        visit(runs, call, body, end: end)
                    case .failure(let error): call.fail(.unavailable, "ended workflows cannot be listed: \(error)")
                    }
                }
            }
        }
        _ = node.environment.clock.schedule(after: 0) { [runs] in visit(runs, call, body, end: end) }
    }

    private func response(
        _ counted: [String: Int64], _ filter: VisibilityFilter
    ) -> Temporal.CountWorkflowExecutionsResponse {
        var response = Temporal.CountWorkflowExecutionsResponse(count: counted.values.reduce(0, +))
        guard filter.isGroupedByStatus else { return response }
        response.groups = counted.ordered { $0.key < $1.key }.map { name, count in
            let value = Temporal.Payload(
                metadata: ["encoding": Array("json/plain".utf8), "type": Array("Keyword".utf8)],
                data: Array("\"\(name)\"".utf8))
            return .init(groupValues: [value], count: count)
        }
        return response
    }

    func filter(_ query: String, _ call: any ServiceCall) -> VisibilityFilter? {
        do throws(VisibilityFilter.Malformed) {
            return try VisibilityFilter(query)
        } catch {
            call.fail(.invalidArgument, "invalid query: \(error.reason)")
            return nil
        }
    }
}

/// A run in a list: that of an SDK worker or that of a function inside a node.
enum ListedRun {
    case execution(Execution)
    case function(WorkflowRun)

    /// Of the log entry that began it.
    var index: LogIndex {
        switch self {
        case .execution(let run): run.id.index
        case .function(let run): run.id.index
        }
    }

    var info: Temporal.WorkflowExecutionInfo {
        switch self {
        case .execution(let run): run.info
        case .function(let run): run.info
        }
    }
}

/// Runs of both kinds and those that only the state store knows, in the order in which they began, newest first. Runs that end
/// meanwhile, or are forgotten, do not matter.
struct NewestRuns {
    enum Next {
        case run(ListedRun)
        /// The next runs that were forgotten are needed: those that began before this one.
        case inStore(before: LogIndex?)
        case end
    }

    private enum Source: CaseIterable { case executions, functions, store }

    private let executions: ExecutionMachine
    private let functions: WorkflowMachine?
    /// Runs that have been read and not been returned, for each source.
    private var pages: [Source: ArraySlice<ListedRun>] = [:]
    /// Where each source continues.
    private var ends: [Source: LogIndex] = [:]
    private var isOver: [Source: Bool] = [:]

    static let pageSize = 500

    init(_ executions: ExecutionMachine, _ functions: WorkflowMachine?, below index: LogIndex?) {
        self.executions = executions
        self.functions = functions
        for source in Source.allCases { ends[source] = index }
        if executions.newestForgotten == 0 { isOver[.store] = true }
    }

    mutating func next() -> Next {
        if isEmpty(.executions) { readExecutions() }
        if isEmpty(.functions) { readFunctions() }
        if isEmpty(.store) { return .inStore(before: ends[.store]) }
        let newest = Source.allCases.max { (pages[$0]?.first?.index ?? 0) < (pages[$1]?.first?.index ?? 0) }
        guard let newest, let run = pages[newest]?.popFirst() else { return .end }
        return .run(run)
    }

    private func isEmpty(_ source: Source) -> Bool { isOver[source] != true && pages[source]?.isEmpty != false }

    private mutating func add(_ page: [ListedRun], of source: Source) {
        pages[source] = page[...]
        isOver[source] = page.count < Self.pageSize
        ends[source] = page.last?.index ?? ends[source]
    }

    /// What was asked for by `inStore`.
    mutating func add(_ page: [ListedRun]) { add(page, of: .store) }

    private mutating func readExecutions() {
        var page: [ListedRun] = []
        executions.descending(below: ends[.executions]) { run in
            page.append(.execution(run))
            return page.count < Self.pageSize
        }
        add(page, of: .executions)
    }

    private mutating func readFunctions() {
        let after = ends[.functions].map { RunID(group: executions.group, index: $0) }
        let page = functions?.list(limit: Self.pageSize, after: after)
        add((page?.runs ?? []).map(ListedRun.function), of: .functions)
        if let next = page?.next {
            isOver[.functions] = false
            ends[.functions] = next.index
        }
    }
}

extension WorkflowRun {
    /// As lists of the public API have it.
    fileprivate var info: Temporal.WorkflowExecutionInfo {
        let status: Temporal.WorkflowExecutionStatus =
            switch self.status {
            case .running: .running
            case .completed: .completed
            case .failed: .failed
            case .cancelled: .canceled
            case .terminated: .terminated
            case .timedOut: .timedOut
            }
        return Temporal.WorkflowExecutionInfo(
            execution: Temporal.WorkflowExecution(workflowID: workflowID, runID: "\(id)"),
            type: Temporal.WorkflowType(name: type), startTime: Temporal.Timestamp(milliseconds: startedMilliseconds),
            closeTime: self.status.isEnded ? Temporal.Timestamp(milliseconds: endedMilliseconds) : nil, status: status,
            historyLength: Int64(records.count))
    }
}

extension Temporal.WorkflowExecutionStatus {
    /// As filters and groups write it.
    var name: String {
        switch self {
        case .running: "Running"
        case .completed: "Completed"
        case .failed: "Failed"
        case .canceled: "Canceled"
        case .terminated: "Terminated"
        case .continuedAsNew: "ContinuedAsNew"
        case .timedOut: "TimedOut"
        case .paused: "Paused"
        case .unspecified, .unrecognized: "Unspecified"
        }
    }
}
