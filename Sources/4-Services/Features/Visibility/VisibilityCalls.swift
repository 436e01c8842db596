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

    static var temporalLists: [any ListRequest.Type] {
        [
            Temporal.ListWorkflowExecutionsRequest.self, Temporal.ListOpenWorkflowExecutionsRequest.self,
            Temporal.ListClosedWorkflowExecutionsRequest.self, Temporal.ScanWorkflowExecutionsRequest.self,
            Temporal.ListActivityExecutionsRequest.self, Temporal.ListNexusOperationExecutionsRequest.self,
        ]
    }

    func register(on router: Router) {
        router.serve(describeWorkflowExecution)
        router.serve(listWorkflows)
        for type in Self.temporalLists { serve(type, on: router) }
        router.serve(listShard)
        router.serve(countWorkflowExecutions)
        router.serve(checkFilter)
        router.serve(getSearchAttributes)
        router.serve(listSearchAttributes)
        router.serve(addSearchAttributes)
        router.serve(removeSearchAttributes)
        router.serve(recordWorkerHeartbeat)
        router.serve(listWorkers)
        router.serve(countWorkers)
        router.serve(describeWorker)
        router.serve(getWorkers)
    }

    private func serve<Request: ListRequest>(_: Request.Type, on router: Router) {
        router.serve { (call, request: Request) in
            guard let listing = request.listing(for: call) else { return }
            Self(workflows: workflows, kind: listing.kind).list(listing, in: request.namespaceName, for: call)
        }
    }

    /// Answers with one page of the runs that match.
    private func list(_ listing: Listing, in namespace: String, for call: any ServiceCall) {
        let (limit, position) = (listing.limit, ListPosition(token: listing.token))
        guard listing.token.isEmpty || position != nil else {
            // Only a replica that has caught up knows whether the namespace is spread by now.
            return workflows.read(for: call) { _ in call.refusePageToken(of: "this cluster") }
        }
        search(listing.filter, in: namespace, for: call) { search, condition throws(StorageError) in
            var (page, count) = ([UInt8](), 0)
            let next = try search.list(
                .all(condition.conjuncts + listing.conditions), after: position, expectedCount: limit
            ) {
                page.appendField(ListField.executions, listing.row($0, $1))
                count += 1
                return count < limit && page.count <= Listing.pageByteCount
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
                .init(groupValues: Self.groupValues(of: status), count: count)
            }
            return response.encoded()
        }
    }

    static func groupValues(of status: Int64) -> [Temporal.Payload] {
        [.init(text: Temporal.WorkflowExecutionStatus(rawValue: Int32(clamping: status)).name, type: "Keyword")]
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
            var scope = SearchScope(kind, of: namespace, in: engine, pollers: pollers)
            scope.milliseconds = workflows.group.milliseconds
            workflows.runs.scan(for: call, of: namespace.number) {
                [scope] database throws(StorageError) -> Result<Output, FilterProblem> in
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
        call.accept(query: query)
    }
}

extension ServiceCall {
    /// Returns nil after it has refused the call for a mistake in its filter.
    func accept<Value>(_ result: Result<Value, FilterProblem>) -> Value? {
        if case .failure(let problem) = result { fail(.invalidArgument, problem.message) }
        return try? result.get()
    }

    func accept(query: String) -> FilterSyntax? {
        accept(Result { () throws(FilterProblem) in try FilterSyntax(query) })
    }

    func refusePageToken(of list: String) {
        fail(.invalidArgument, "next_page_token is not from a list of \(list): begin again without a token")
    }
}
