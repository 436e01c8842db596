import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage

extension WaitSurvey {
    /// Task queues in the list of queues. Those with a problem come first, then those with most waiting tasks.
    private static let queueCountMax = 1_000

    func queues(in namespace: Namespace.Number) throws(StorageError) -> ListQueuesResponse {
        var reports: [QueueName: QueueReport] = [:]
        for polled in pollers.queues where polled.namespaceNumber == namespace {
            reports[QueueName(namespace, polled.report.name, isForActivities: polled.report.isForActivities)] =
                polled.report
        }
        func change(_ queue: QueueName, _ body: (inout QueueReport) -> Void) {
            body(&reports[queue, default: QueueReport(name: queue.name.text, isForActivities: queue.isForActivities)])
        }
        for queue in entries.lazy.filter({ $0.group.kind == .activity }).map({ QueueName($0.group) }) {
            change(queue) { _ in }
        }
        let lacksVersion = Set(entries.lazy.filter { $0.reason == .noWorker }.map { QueueName($0.group) })
        try database.each(
            "SELECT queue, kind, count(*), min(due_ms) FROM run_tasks WHERE namespace = ? AND kind <= 1 GROUP BY queue, kind LIMIT ?",
            [.int(namespace), .int(Self.groupCountMax)]
        ) { row in
            let queue = QueueName(namespace, row.text(0), isForActivities: row.integer(1) == 1)
            let reason = lacksVersion.contains(queue) ? .noWorker : reason(in: queue, since: row.integer(3))
            change(queue) {
                ($0.backlogCount, $0.oldestMilliseconds) = (UInt64(clamping: row.integer(2)), row.integer(3))
                $0.problem = reason.isStuck ? reason : .unspecified
            }
        }
        func order(_ report: QueueReport) -> (UTF8Key, Int) { (UTF8Key(report.name), report.isForActivities ? 1 : 0) }
        func weight(_ report: QueueReport) -> (Int, UInt64) { (report.problem.isStuck ? 1 : 0, report.backlogCount) }
        var kept = Array(
            reports.values.ordered { order($0) < order($1) }.ordered { weight($0) > weight($1) }.prefix(
                Self.queueCountMax))
        for place in kept.indices.prefix(Self.problemCountMax) where kept[place].problem == .noWorker {
            let queue = QueueName(namespace, kept[place].name, isForActivities: kept[place].isForActivities)
            kept[place].similarTaskQueue = pollers.similar(to: queue) ?? ""
        }
        return ListQueuesResponse(
            queues: kept.ordered { order($0) < order($1) }, omittedCount: UInt32(reports.count - kept.count),
            nowMilliseconds: pollers.nowMilliseconds, learnsAboutWorkers: pollers.hasLeader && !pollers.isComplete)
    }
}
