import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

// No run has a value for a misspelt name, so `IS NULL` holds for all of them. A list may show that, but a job must not act on it.
extension VisibilityCalls {
    func checkFilter(_ call: any ServiceCall, _ request: CheckFilterRequest) {
        var lists = self
        switch request.kind {
        case .workflows: lists.kind = .workflow
        case .activities: lists.kind = .activity
        case .operations: lists.kind = .operation
        case .unrecognized(let number): return call.fail(.invalidArgument, "there is no kind \(number) of runs")
        }
        guard let filter = filter(request.query, call) else { return }
        lists.findUnknownNames(in: filter, of: request.namespaceName, for: call) { names, _ in
            call.respond(CheckFilterResponse(unknownNames: names))
        }
    }

    /// Reads the filter of a batch job. The call fails if a negated comparison has a name that no shard knows.
    /// Other comparisons with such a name select nothing, and are right if the last run with that attribute has expired.
    func filter(
        ofJob query: String, in namespace: String, for call: any ServiceCall,
        completion: @escaping (FilterSyntax) -> Void
    ) {
        guard let filter = filter(query, call) else { return }
        guard !filter.isGroupedByStatus else {
            let reason = "GROUP BY is for counts, and selects nothing: give the job a condition"
            return call.fail(.invalidArgument, FilterProblem(reason: reason).message)
        }
        let negated = Set(filter.root.terms.filter(\.isNegated).map(\.name))
        guard !negated.isEmpty else { return completion(filter) }
        func decide(_ unknown: [String]) {
            guard let name = unknown.first(where: { negated.contains($0) }) else { return completion(filter) }
            let reason =
                "the search attribute \(name) is not registered, and no \(kind.noun) of namespace '\(namespace)' has it: "
                + "correct the name, or register it with 'raftoral search-attribute create'"
            call.fail(.invalidArgument, FilterProblem(reason: reason).message)
        }
        findUnknownNames(in: filter, of: namespace, for: call) { names, isWhole in
            guard !names.isEmpty, !isWhole, let router = workflows.router else { return decide(names) }
            let question = CheckFilterRequest(
                namespace: namespace, query: query, kind: kind == .activity ? .activities : .workflows)
            router.callShards(of: namespace, timeout: .milliseconds(workflows.node.limits.node.listMillisecondsMax)) {
                _ in
                question
            } completion: { result in
                guard let shards = call.accept(ofPeer: result) else { return }
                decide(CheckFilterResponse.merge(shards.map(\.answer)).unknownNames)
            }
        }
    }

    /// As `search`, for the preview of a batch job.
    func search<Output: Sendable>(
        forJob text: String, in namespace: String, for call: any ServiceCall,
        _ query: @escaping @Sendable (RunSearch, Condition) throws(StorageError) -> Output,
        completion: @escaping (Output) -> Void
    ) {
        filter(ofJob: text, in: namespace, for: call) {
            search($0, in: namespace, for: call, query, completion: completion)
        }
    }

    /// - Parameter completion: gets the names that this shard does not know, and whether it is the only shard.
    private func findUnknownNames(
        in filter: FilterSyntax, of name: String, for call: any ServiceCall,
        completion: @escaping ([String], _ isWhole: Bool) -> Void
    ) {
        guard !filter.root.terms.map(\.name).allSatisfy(AttributeNames.isBuiltIn) else { return completion([], false) }
        workflows.read(name, for: call) { namespace in
            let scope = SearchScope(kind, of: namespace, in: workflows.engine)
            workflows.runs.scan(for: call, of: namespace.number) { database throws(StorageError) -> [String] in
                try AttributeNames(of: filter, in: scope, database).unknownNames(in: filter)
            } completion: {
                completion($0, scope.range.isWhole)
            }
        }
    }
}
