import RaftoralBase
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The calls that list and count runs, newest first.
struct VisibilityCalls {
    let workflows: Workflows

    /// Runs on one page of a list of Temporal's API.
    private static let pageSizeMax = 1_000
    /// A page ends with the run that exceeds this.
    private static let pageByteCount = 1 << 20
    /// Runs that a node checks for one page of a list. The next page continues from there.
    private static let visitCountMax = 20_000

    func register(on router: Router) {
        router.serve(listWorkflowExecutions)
        router.serve(countWorkflowExecutions)
        router.serve(listOpenWorkflowExecutions)
        router.serve(listClosedWorkflowExecutions)
        router.serve(scanWorkflowExecutions)
        router.serve(getSearchAttributes)
        router.serve(listSearchAttributes)
        router.serve(addSearchAttributes)
        router.serve(removeSearchAttributes)
        router.serve(recordWorkerHeartbeat)
        router.serve(listWorkers)
        router.serve(countWorkers)
        router.serve(describeWorker)
    }

    func listWorkflowExecutions(_ call: any ServiceCall, _ request: Temporal.ListWorkflowExecutionsRequest) {
        guard let filter = filter(request.query, call) else { return }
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
        workflows.read(for: call) { _ in
            var found: [Temporal.WorkflowExecutionInfo] = []
            var (visitedCount, byteCount) = (0, 0)
            func respond(next: LogIndex?) {
                call.respond(
                    Temporal.ListWorkflowExecutionsResponse(
                        executions: found, nextPageToken: next.map { HistoryPosition(run: $0).encoded() } ?? []))
            }
            workflows.runs.visit(before: position, for: call) { run in
                let info = run.info
                if matches(info) {
                    found.append(info)
                    byteCount += info.encoded().count
                }
                visitedCount += 1
                let isFull =
                    found.count >= limit || byteCount > Self.pageByteCount || visitedCount >= Self.visitCountMax
                if isFull { respond(next: run.id.index) }
                return !isFull
            } end: {
                respond(next: nil)
            }
        }
    }

    func countWorkflowExecutions(_ call: any ServiceCall, _ request: Temporal.CountWorkflowExecutionsRequest) {
        guard let filter = filter(request.query, call) else { return }
        workflows.read(for: call) { _ in
            var counted: [String: Int64] = [:]
            workflows.runs.visit(before: nil, for: call) { run in
                let info = run.info
                if filter.matches(info) { counted[info.status.name, default: 0] += 1 }
                return true
            } end: {
                call.respond(response(counted, filter))
            }
        }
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
