import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The calls that list and count runs. The loop only reads their filters: queries, decoding and encoding run on a reader's thread.
struct VisibilityCalls {
    let workflows: Workflows
    /// Of the runs that it lists and counts.
    var kind = RunKind.workflow

    /// Runs on one page of a list of Temporal's API.
    private static let pageSizeMax = 1_000
    /// A page ends with the run that exceeds this.
    private static let pageByteCount = 1 << 20

    func register(on router: Router) {
        router.serve(describeWorkflowExecution)
        router.serve(listWorkflows)
        router.serve(listWorkflowExecutions)
        router.serve(countWorkflowExecutions)
        router.serve(listOpen)
        router.serve(listClosed)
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
        list(filter, in: request.namespaceName, pageSize: request.pageSize, token: request.nextPageToken, for: call)
    }

    /// Answers with one page of the runs that match. The responses of all list calls have the same fields.
    /// - Parameter row: encodes what the list says of one run.
    func list(
        _ filter: FilterSyntax = FilterSyntax(), and others: [Condition] = [], in namespace: String, pageSize: Int32,
        token: [UInt8], for call: any ServiceCall,
        row: @escaping @Sendable (Execution) -> [UInt8] = { $0.info.encoded() }
    ) {
        let limit = pageSize > 0 ? min(Int(pageSize), Self.pageSizeMax) : Self.pageSizeMax
        let position = ListPosition(token: token)
        guard token.isEmpty || position != nil else { return call.refusePageToken(of: "this cluster") }
        search(filter, in: namespace, for: call) { search, condition throws(StorageError) in
            var (page, count) = ([UInt8](), 0)
            let next = try search.list(.all(condition.conjuncts + others), after: position, expectedCount: limit) {
                run, _ in
                page.appendField(ListField.executions, row(run))
                count += 1
                return count < limit && page.count <= Self.pageByteCount
            }
            return page + Temporal.ListWorkflowExecutionsResponse(nextPageToken: next?.encoded() ?? []).encoded()
        }
    }

    func countWorkflowExecutions(_ call: any ServiceCall, _ request: Temporal.CountWorkflowExecutionsRequest) {
        count(request.query, in: request.namespaceName, for: call)
    }

    /// The responses of all count calls have the same fields.
    func count(_ query: String, in namespace: String, for call: any ServiceCall) {
        guard let filter = filter(query, call) else { return }
        search(filter, in: namespace, for: call) { search, condition throws(StorageError) in
            let counts = try filter.isGroupedByStatus ? search.countWithPauses(condition) : search.count(condition)
            var response = Temporal.CountWorkflowExecutionsResponse(count: counts.values.reduce(0, +))
            guard filter.isGroupedByStatus else { return response.encoded() }
            response.groups = counts.ordered { $0.key < $1.key }.map { status, count in
                let name = Temporal.WorkflowExecutionStatus(rawValue: Int32(clamping: status)).name
                return .init(groupValues: [.init(text: name, type: "Keyword")], count: count)
            }
            return response.encoded()
        }
    }

    /// Answers with what `query` encodes.
    func search(
        _ filter: FilterSyntax, in name: String, for call: any ServiceCall,
        _ query: @escaping @Sendable (RunSearch, Condition) throws(StorageError) -> [UInt8]
    ) {
        search(filter, in: name, for: call, query) { call.respond($0) }
    }

    /// The query sees all that was acknowledged before the call.
    func search<Output: Sendable>(
        _ filter: FilterSyntax, in name: String, for call: any ServiceCall,
        _ query: @escaping @Sendable (RunSearch, Condition) throws(StorageError) -> Output,
        completion: @escaping (Output) -> Void
    ) {
        func scan(_ pollers: Pollers?) {
            let engine = workflows.engine
            guard let namespace = engine.namespaces[name] else { return call.failForUnknownNamespace(name) }
            let scope = SearchScope(
                namespace: kind.section(of: namespace.number),
                expiryMilliseconds: namespace.expiry(at: engine.newestMilliseconds),
                registered: namespace.record.searchAttributes, group: workflows.group.id, pollers: pollers,
                name: namespace.name, range: namespace.range)
            workflows.runs.scan(for: call, of: namespace.number) {
                database throws(StorageError) -> Result<Output, FilterProblem> in
                let search = RunSearch(database, scope)
                switch try search.condition(filter) {
                case .success(let condition): return .success(try query(search, condition))
                case .failure(let problem): return .failure(problem)
                }
            } completion: { result in
                call.accept(result).map(completion)
            }
        }
        let reasonCount = filter.root.terms.count { WaitColumn(name: $0.name) == .reason }
        guard reasonCount <= WaitColumn.reasonComparisonCountMax else {
            let reason = "it compares the wait reason more than \(WaitColumn.reasonComparisonCountMax) times: use IN"
            return call.fail(.invalidArgument, FilterProblem.invalid(reason).message)
        }
        workflows.read(for: call) { _ in
            guard reasonCount > 0 else { return scan(nil) }
            Pollers.ask(workflows) { pollers in
                pollers.hasLeader ? scan(pollers) : call.fail(.unavailable, "the leader does not answer: try again")
            }
        }
    }

    /// Nil: the call has failed.
    func filter(_ query: String, _ call: any ServiceCall) -> FilterSyntax? {
        call.accept(Result { () throws(FilterProblem) in try FilterSyntax(query) })
    }
}

extension ServiceCall {
    /// Returns nil after it has refused the call for a mistake in its filter.
    func accept<Value>(_ result: Result<Value, FilterProblem>) -> Value? {
        if case .failure(let problem) = result { fail(.invalidArgument, problem.message) }
        return try? result.get()
    }

    func refusePageToken(of list: String) {
        fail(.invalidArgument, "next_page_token is not from a list of \(list): begin again without a token")
    }
}
