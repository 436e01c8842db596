import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

// Any shard may have members of a family.
extension ExportCalls {
    /// Gives `proceed` the standings of the families of the next page; nil if this group has all their members.
    func survey(
        _ export: ExportRunsRequest, _ filter: FilterSyntax, from position: ExportPosition, for call: any ServiceCall,
        then proceed: @escaping ([UTF8Key: FamilyStanding]?) -> Void
    ) {
        let name = export.namespaceName
        workflows.read(name, for: call) { namespace in
            guard namespace.isSpread else { return proceed(nil) }
            // The move has to find that workflow, and the schedule has to count it.
            if let id = workflows.engine[Schedules.self]?.pausedStarter(in: namespace) {
                return call.failAsUnavailableEverywhere(
                    "the paused schedule '\(id)' is still starting a workflow in another group: try again")
            }
            VisibilityCalls(workflows: workflows).search(filter, in: name, for: call) {
                search, condition throws(StorageError) in
                try ExportPage(export, from: position, search, condition).nextRoots()
            } completion: { roots in
                guard !roots.isEmpty else { return proceed([:]) }
                let request = SurveyFamiliesRequest(shardNamespace: name, query: export.query, roots: roots)
                workflows.router?.callShards(of: name, timeout: workflows.patience(of: call), request: { _ in request })
                {
                    guard let shards = call.accept(ofPeer: $0) else { return }
                    let keys = roots.map { UTF8Key($0) }
                    proceed(Dictionary(shards.flatMap { zip(keys, $0.answer.families) }) { $0.adding($1) })
                }
            }
        }
    }

    func surveyFamilies(_ call: any ServiceCall, _ request: SurveyFamiliesRequest) {
        guard request.roots.count <= ExportPage.surveyedFamilyCountMax else {
            return call.fail(.invalidArgument, "a call has up to \(ExportPage.surveyedFamilyCountMax) roots")
        }
        let lists = VisibilityCalls(workflows: workflows)
        guard let filter = lists.filter(request.query, call) else { return }
        lists.search(filter, in: request.shardNamespace, for: call) { search, condition throws(StorageError) in
            let families = try Families(of: request.query, search, condition)
            return try SurveyFamiliesResponse(families: request.roots.map(families.standing)).encoded()
        }
    }
}
