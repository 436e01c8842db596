import RaftoralArguments
import RaftoralMessages

extension QueueCommand {
    struct List: ClientCommand {
        static let info = CommandInfo(
            name: "list", summary: "List the task queues with their backlogs, workers and problems.",
            details: "A task queue has one row for its workflow tasks and one for its activity tasks.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.call(ListQueuesRequest(namespace: scope.namespace))
            let header = ["TASK QUEUE", "TYPE", "BACKLOG", "OLDEST", "TASKS/S", "WORKERS", "PROBLEM"]
            client.list("queues", answer.queues.map(QueueRow.init), header) { $0.cells(at: answer.nowMilliseconds) }
            if answer.omittedCount > 0 {
                Console.error(
                    "! \(answer.omittedCount) more are not listed. 'raftoral queue describe NAME' shows any queue.")
            }
            if answer.learnsAboutWorkers, answer.queues.contains(where: { $0.workerCount == 0 }) {
                Console.error("! The leader is new, so some workers may not have polled it yet.")
            }
        }
    }
}

private struct QueueRow: Encodable {
    var name, type: String
    var backlog: UInt64
    var oldestMilliseconds: Int64?
    var dispatchRate: Double
    var workerCount: UInt32
    var workers: [String]
    var problem, similarTaskQueue: String?

    init(_ report: QueueReport) {
        (name, type) = (report.name, report.isForActivities ? "activity" : "workflow")
        (backlog, dispatchRate) = (report.backlogCount, report.dispatchRate)
        (workerCount, workers) = (report.workerCount, report.pollers.map(\.identity))
        oldestMilliseconds = report.oldestMilliseconds > 0 ? report.oldestMilliseconds : nil
        problem = report.problem == .unspecified ? nil : report.problem.name
        similarTaskQueue = report.similarTaskQueue.isEmpty ? nil : report.similarTaskQueue
    }

    func cells(at now: Int64) -> [String] {
        let oldest = oldestMilliseconds.map { age($0, now) } ?? ""
        let rate = (dispatchRate * 10).rounded() / 10
        let notes: [String?] = [problem.map { "▲ \($0)" }, similarTaskQueue.map { "(did you mean '\($0)'?)" }]
        return [
            name, type, "\(backlog)", oldest, "\(rate)", "\(workerCount)",
            notes.compactMap { $0 }.joined(separator: " "),
        ]
    }
}
