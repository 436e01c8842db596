import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter

/// One page of a list of a spread namespace. It takes the runs of each shard in their order, and so skips and repeats none.
struct MergedPage {
    private(set) var cursors: ShardCursors
    private var rows: [UInt8] = []
    /// Runs that the page still takes.
    private(set) var room: Int

    init(limit: Int, from cursors: ShardCursors) { (room, self.cursors) = (limit, cursors) }

    var isComplete: Bool { room == 0 || cursors.cursors.allSatisfy(\.isDone) }

    var response: [UInt8] {
        rows + ListWorkflowsResponse(nextPageToken: String(decoding: cursors.token, as: UTF8.self)).encoded()
    }

    /// Stops when a shard has further runs than it has sent, because one of those may be the next.
    mutating func add(_ shards: [(firstHash: UInt64, page: ListShardResponse)]) {
        var rests = shards.map { $0.page.runs[...] }
        var positions = shards.map(\.page.start)
        func order(_ place: Int) -> (Int64, Int64) {
            rests[place].first.map { ($0.endMilliseconds, $0.startMilliseconds) }
                ?? (shards[place].page.next.isEmpty ? (.min, .min) : (.max, .max))
        }
        while room > 0, let place = rests.indices.max(by: { order($0) < order($1) }), let run = rests[place].popFirst()
        {
            rows.appendField(ListField.executions, run.row)
            (positions[place], room) = (run.position, rows.count > Listing.pageByteCount ? 0 : room - 1)
        }
        cursors.cursors = shards.enumerated().map { place, shard in
            let position = rests[place].isEmpty ? shard.page.next : positions[place]
            return ShardCursor(firstHash: shard.firstHash, position: position, isDone: position.isEmpty)
        }
    }
}

extension Router {
    /// - Parameter whole: as in `ShardCursors.init`.
    func mergeList(_ call: any ServiceCall, _ request: some ListRequest, whole: ([UInt8]) -> [UInt8]? = { $0 }) {
        guard let listing = request.listing(for: call) else { return }
        guard let cursors = ShardCursors(token: listing.token, whole: whole) else {
            return call.refusePageToken(of: "this cluster")
        }
        let question = ListShardRequest(
            namespace: request.namespaceName, method: type(of: request).methodPath, request: request.encoded(),
            wantsShare: true)
        fill(MergedPage(limit: listing.limit, from: cursors), asking: question, for: call)
    }

    /// Hashes spread most lists evenly, so the shards first send only their shares. A second round fills the page of any other list.
    private func fill(_ page: MergedPage, asking question: ListShardRequest, for call: any ServiceCall) {
        callShards(of: question.namespace, for: call, timeout: nil) { first -> ListShardRequest in
            var own = question
            let cursor = page.cursors[hash: first]
            (own.position, own.count) = (cursor.position, cursor.isDone ? 0 : UInt32(page.room))
            return own
        } completion: { [self] result in
            guard let shards = call.accept(result, in: question.namespace) else { return }
            var (page, question) = (page, question)
            page.add(shards.map { ($0.range.first, $0.answer) })
            guard question.wantsShare, !page.isComplete else { return call.respond(page.response) }
            question.wantsShare = false
            fill(page, asking: question, for: call)
        }
    }
}
