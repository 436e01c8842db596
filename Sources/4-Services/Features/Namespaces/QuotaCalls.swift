import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// The calls that set the quotas and limits of a namespace, and report what it uses.
struct QuotaCalls {
    let workflows: Workflows

    func setLimits(_ call: any ServiceCall, _ request: SetNamespaceLimitsRequest) {
        guard call.accept(unless: NamespaceLimit.problem(in: request.limits)) else { return }
        workflows.read(request.namespaceName, for: call) { namespace in
            let command = ExecutionCommand.LimitNamespace(
                limits: request.limits, storedByteCount: namespace.storedByteCount)
            workflows.changeSettings(.limitNamespace(command), in: namespace.name, for: call)
        }
    }

    /// Workers ask again and again, so this node's own state will do.
    func getWorkerLimits(_ call: any ServiceCall, _ request: GetWorkerLimitsRequest) {
        let limits = workflows.engine.namespaces.limits(of: request.namespaceName)
        call.respond(
            GetWorkerLimitsResponse(
                historyEvents: limits.eventCount, historyBytes: limits.historyByteCount,
                payloadBytes: limits.payloadByteCount, takesStreams: true, pausesSteps: true, finishesSteps: true,
                hasObjects: workflows.engine.namespaces[request.namespaceName]?.hasObjects == true,
                compensatesTimeouts: workflows.engine.rules.compensatesTimeouts,
                delaysChildren: workflows.engine.rules.delaysChildren,
                findsMistakes: workflows.node.configuration.isForDevelopment,
                pacesStalls: workflows.engine.rules.pacesStalls,
                passesSignals: workflows.engine.rules.passesUnreadSignals,
                takesWorkerWaits: workflows.engine.rules.takesWorkerWaits))
    }

    func getUsage(_ call: any ServiceCall, _ request: GetNamespaceUsageRequest) {
        guard request.retentionSeconds >= 0 else {
            return call.fail(.invalidArgument, "retention_seconds is negative: give a retention, or 0 to count no runs")
        }
        let retention = min(request.retentionSeconds, NamespaceRules.foreverMilliseconds / 1_000) * 1_000
        // Like the description of a namespace, this works without a leader and on a full disk.
        // A count of expiring runs decides about their deletion, so it never comes from a node that may be behind.
        let isKnown = workflows.engine.namespaces[request.namespaceName] != nil
        workflows.read(stale: retention == 0 && isKnown && workflows.group.leader == .none, for: call) { engine in
            guard let namespace = workflows.namespace(request.namespaceName, for: call) else { return }
            let now = max(engine.newestMilliseconds, workflows.group.milliseconds)
            let (expiry, newExpiry) = (namespace.expiry(at: now), namespace.jumps.time(retention, before: now))
            let sections = retention == 0 ? [] : RunKind.retainedSections(of: namespace.number)
            // A scan waits for a batch, which also frees the bytes of the runs that were deleted before this call.
            workflows.runs.scan(
                for: call, of: namespace.number, mayBeStale: true,
                { (database: StateDatabase) throws(StorageError) -> Int64 in
                    var count: Int64 = 0
                    for section in sections {
                        count += try database.number(
                            Self.countOfEnds, .int(section), .integer(expiry), .integer(newExpiry))
                    }
                    return count
                },
                completion: { call.respond(Self.usage(of: namespace, expiringCount: $0)) })
        }
    }

    private static let countOfEnds =
        "SELECT count(*) FROM run_states INDEXED BY states_by_end WHERE namespace = ? AND closed_ms >= ? AND closed_ms < ?"

    private static func usage(of namespace: Namespace, expiringCount: Int64) -> GetNamespaceUsageResponse {
        let limits = NamespaceLimit.allCases.map { ($0.rawValue, namespace.record[$0]) }.filter { $0.1 > 0 }
        return GetNamespaceUsageResponse(
            runningCount: Int64(namespace.runningCount), storedByteCount: namespace.storedByteCount,
            limits: Dictionary(uniqueKeysWithValues: limits), expiringCount: expiringCount)
    }
}

extension NamespaceUsage {
    init(of namespace: Namespace) {
        self.init(
            runningCount: Int64(namespace.runningCount), runningQuota: namespace.record[.running],
            storedByteCount: namespace.storedByteCount, storedByteQuota: namespace.record[.storedBytes],
            callsPerSecondQuota: namespace.record[.callsPerSecond])
    }
}

extension Finding {
    /// It is nil unless the namespace has reached a quota.
    init?(quotaOf namespace: Namespace) {
        guard let quota = namespace.reachedQuota() else { return nil }
        let (summary, remedy) = namespace.explanation(of: quota)
        self.init(
            problem: WorkflowProblem(
                reason: .quota, namespace: namespace.name, count: 1, summary: summary, remedy: remedy,
                query: quota == .running ? "ExecutionStatus = 'Running'" : "ExecutionStatus != 'Running'",
                cause: quota.rawValue))
    }
}
