import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// The queries that the log has announced, for the workflow tasks that this node sends to workers. Every node has them.
///
/// A query that is missing here, after a restart or for lack of room, travels with a later task: the leader announces it again.
struct CarriedQueries {
    private struct Query {
        let id: String
        let query: [UInt8]
        /// A task that was handed out before this entry may lack events that the caller knows of.
        let index: LogIndex
        let expires: Nanoseconds

        var byteCount: Int { 128 + query.count }
    }

    private var byRun: [LogIndex: [Query]] = [:]
    private var byteCount = 0
    private var sweepAt: Nanoseconds = 0
    private let limits: NodeLimits

    /// How long an announced query waits for a workflow task. No entry says when its caller has gone.
    static let lifetime = Nanoseconds.seconds(10)
    /// Queries that travel with one workflow task. Their results come in one request.
    static let countPerRunMax = 32

    init(limits: NodeLimits) { self.limits = limits }

    mutating func handle(_ effects: [ExecutionEffect], now: Nanoseconds) {
        for effect in effects {
            switch effect {
            case .queryAnnounced(let run, let id, let query, let index):
                let first = byRun[run]?.first { $0.id == id }?.index
                remove(of: run) { $0.id == id }
                let new = Query(id: id, query: query, index: first ?? index, expires: now + Self.lifetime)
                guard byteCount + new.byteCount <= limits.pendingQueryByteCountMax else { continue }
                byteCount += new.byteCount
                byRun[run, default: []].append(new)
                // The oldest are those whose callers have gone, or were answered otherwise.
                if let all = byRun[run], all.count > 2 * Self.countPerRunMax { remove(of: run) { $0.id == all[0].id } }
            case .queriesAnswered(let run, let results): remove(of: run) { results[$0.id] != nil }
            case .queriesTooLarge(let run): remove(of: run) { _ in true }
            default: continue
            }
        }
    }

    func queries(for task: TaskToken) -> [(id: String, query: [UInt8])] {
        guard !byRun.isEmpty, let waiting = byRun[task.run] else { return [] }
        return waiting.filter { $0.index < task.startedIndex }.map { ($0.id, $0.query) }
    }

    /// A worker has got the query as a task of its own. Only the leader knows that.
    mutating func drop(_ id: String, of run: LogIndex) { remove(of: run) { $0.id == id } }

    mutating func dropExpired(now: Nanoseconds) {
        guard now >= sweepAt else { return }
        sweepAt = now + .seconds(1)
        for run in Array(byRun.keys) { remove(of: run) { $0.expires <= now } }
    }

    private mutating func remove(of run: LogIndex, where isOver: (Query) -> Bool) {
        guard let all = byRun[run], all.contains(where: isOver) else { return }
        for query in all where isOver(query) { byteCount -= query.byteCount }
        let left = all.filter { !isOver($0) }
        byRun[run] = left.isEmpty ? nil : left
    }
}
