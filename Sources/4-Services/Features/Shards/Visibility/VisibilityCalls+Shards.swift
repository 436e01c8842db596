import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

// A shard's part of a list.
extension VisibilityCalls {
    /// Runs that a shard sends beyond one and a half times its share of a page.
    private static let spareRunCount = 16

    func listShard(_ call: any ServiceCall, _ request: ListShardRequest) {
        guard request.count > 0 else { return call.respond(ListShardResponse()) }
        let type = (Self.temporalLists + [ListWorkflowsRequest.self]).first { $0.methodPath == request.method }
        guard let original = try? type?.init(decoding: request.request) else {
            return call.fail(.invalidArgument, "the request is not one for a list of runs")
        }
        let position = ListPosition(token: request.position)
        guard request.position.isEmpty || position != nil else { return call.refusePageToken(of: "this cluster") }
        guard let listing = original.listing(for: call),
            let range = workflows.namespace(request.namespaceName, for: call)?.range
        else { return }
        let (share, wanted) = (
            request.wantsShare ? min(1, 1.5 * range.fraction) : 1, min(Int(request.count), listing.limit)
        )
        let count = min(wanted, Int(share * Double(wanted)) + Self.spareRunCount)
        let scanCount = workflows.node.limits.workflow.listScanCountMax
        Self(workflows: workflows, kind: listing.kind).search(listing.filter, in: request.namespaceName, for: call) {
            search, condition throws(StorageError) in
            try search.shardPage(
                of: listing, .all(condition.conjuncts + listing.conditions), after: position, count: count,
                byteCount: Int(share * Double(Listing.pageByteCount)), scanCount: scanCount
            ).encoded()
        }
    }
}

extension RunSearch {
    fileprivate func shardPage(
        of listing: Listing, _ condition: Condition, after position: ListPosition?, count: Int, byteCount: Int,
        scanCount: Int
    ) throws(StorageError) -> ListShardResponse {
        let start = if let position { position } else { try beginning() }
        var (page, room, after) = (ListShardResponse(start: start.encoded()), byteCount, start)
        var hasRoom: Bool { page.runs.count < count && room >= 0 }
        func add(_ run: Execution, _ checkpointCount: Int64) {
            let hadEnded = !listing.isByStart && run.state.closedIndex <= start.firstPageIndex
            after.closedMilliseconds = hadEnded ? run.state.listedEndMilliseconds : RunTables.openMilliseconds
            after.run = run.id.index
            let row = listing.row(run, checkpointCount)
            room -= row.count
            page.runs.append(
                ListedRun(
                    row: row, endMilliseconds: after.closedMilliseconds,
                    startMilliseconds: run.state.listedStartMilliseconds, position: after.encoded()))
        }
        guard listing.isByStart else {
            let next = try list(condition, after: position, expectedCount: count) {
                add($0, $1)
                return hasRoom
            }
            page.next = next?.encoded() ?? []
            return page
        }
        let last = try listByStart(condition, before: start.run, scanCount: scanCount, while: { hasRoom }) {
            add($0, $1)
            return true
        }
        page.next = last.map { ListPosition(before: $0.index).encoded() } ?? []
        return page
    }
}
