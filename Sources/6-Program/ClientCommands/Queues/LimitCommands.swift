import RaftoralArguments
import RaftoralMessages

/// `raftoral limit …`
package struct LimitCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "limit", summary: "Limit the concurrency of workflows or activities.",
        details: "Work over the limit is accepted, and waits in order for a free slot. Workers need no change.",
        subcommands: [Set.self, Remove.self, List.self])

    struct Target: ArgumentGroup {
        @Option(help: "Limit the workflows of this type.") var type: String = ""
        @Option(help: "With --type: a separate limit for each value of this search attribute.") var per: String = ""
        @Option("--task-queue --queue", help: "Limit the activities of this task queue.") var taskQueue: String = ""
        @Flag(help: "With --task-queue: a separate limit for each fairness key.") var perKey = false

        func validate() throws {
            guard type.isEmpty != taskQueue.isEmpty else {
                throw UsageError("Give either --type or --task-queue.")
            }
            guard type.isEmpty ? per.isEmpty : !perKey else {
                throw UsageError("--per requires --type, and --per-key requires --task-queue.")
            }
        }

        func limit(count: UInt32 = 0) -> RunningLimit {
            RunningLimit(type: type, taskQueue: taskQueue, count: count, attribute: per, perKey: perKey)
        }
    }

    struct Set: ClientCommand {
        static let info = CommandInfo(
            name: "set", summary: "Set or change a limit.",
            details: "One import for each customer: raftoral limit set 1 --type Import --per Customer")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Argument(help: "The maximum concurrency. With 0, nothing new starts.") var count: UInt32
        @Include var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let limit = target.limit(count: count)
            try await client.write(SetLimitRequest(limit: limit, namespace: scope.namespace))
            client.report(LimitView(limit), "✓ \(limit.subject): at most \(count) at once")
        }
    }

    struct Remove: ClientCommand {
        static let info = CommandInfo(
            name: "remove", summary: "Remove a limit. The work that waits for a slot starts.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Include var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let limit = target.limit()
            try await client.write(SetLimitRequest(limit: limit, removes: true, namespace: scope.namespace))
            client.report(["removed": limit.subject], "✓ \(limit.subject): no limit")
        }
    }

    struct List: ClientCommand {
        static let info = CommandInfo(
            name: "list", summary: "List the limits, with the counts of running and waiting work.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let limits = try await client.call(ListLimitsRequest(namespace: scope.namespace)).limits
            let views = limits.map { LimitView($0.limit, $0) }
            guard options.output == .table else { return Console.json(["limits": views]) }
            Console.table(
                ["OF", "LIMIT", "RUNNING", "WAITING"],
                limits.map {
                    let scope = $0.limit.perKey || !$0.limit.attribute.isEmpty ? " in all keys" : ""
                    return [
                        $0.limit.subject, "\($0.limit.count)", "\($0.runningCount)\(scope)",
                        "\($0.waitingCount)\(scope)",
                    ]
                })
        }
    }
}

extension RunningLimit {
    fileprivate var subject: String {
        type.isEmpty
            ? "activities of \(taskQueue)\(perKey ? ", for each fairness key" : "")"
            : "workflows of \(type)\(attribute.isEmpty ? "" : ", for each \(attribute)")"
    }
}

private struct LimitView: Encodable {
    var type, queue, per: String
    var perKey: Bool
    var limit: UInt32
    var running, waiting: UInt64?

    init(_ own: RunningLimit, _ usage: LimitUsage? = nil) {
        (type, queue, per, perKey) = (own.type, own.taskQueue, own.attribute, own.perKey)
        (limit, running, waiting) = (own.count, usage?.runningCount, usage?.waitingCount)
    }
}
