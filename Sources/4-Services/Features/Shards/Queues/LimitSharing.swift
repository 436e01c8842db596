import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// Gives the leader a reporter for each shard that has limits or quotas, and a ledger for each such home.
final class LimitSharing: EffectJob {
    private let dispatcher: TaskDispatcher
    private let group: any Group
    private weak var router: Router?
    private var reporters: [Namespace.Number: UsageReporter] = [:]
    private var ledgers: [Namespace.Number: UsageLedger] = [:]
    private let job: LeaderJob

    init(_ workflows: Workflows, _ router: Router) {
        (dispatcher, group, self.router) = (workflows.dispatcher, workflows.group, router)
        job = LeaderJob(group)
        job.onTermEnd = { [weak self] in self?.stop() }
        router.serve { [self] (call, request: ReportUsageRequest) in
            // The read proves that no later leader has had a report that came before this one.
            workflows.read(for: call) { _ in self.answer(call, request) }
        }
        router.serve { [self] (call, request: PromptUsageRequest) in
            call.respond([])
            reporters[request.namespaceNumber]?.prompt()
        }
    }

    func reconcile(now _: Nanoseconds) {
        guard job.leads else { return }
        let namespaces = dispatcher.engine.namespaces
        func sharesLimits(_ number: Namespace.Number) -> Bool { namespaces[number: number]?.sharesLimits == true }
        ledgers = ledgers.filter { sharesLimits($0.key) }
        for (number, reporter) in reporters where !reporter.isCurrent || !sharesLimits(number) {
            reporters.removeValue(forKey: number)?.end()
        }
        guard group.servesOwnGroup, group.membership.hasSeveralGroups else { return }
        for namespace in namespaces.all where namespace.sharesLimits && reporters[namespace.number] == nil {
            reporters[namespace.number] = UsageReporter(namespace, dispatcher, router, job)
        }
    }

    func tick() { if !reporters.isEmpty { for number in reporters.keys.ordered() { reporters[number]?.report() } } }

    func handle(_ effects: [ExecutionEffect]) {
        guard !reporters.isEmpty else { return }
        for effect in effects {
            switch effect {
            case .queueChanged(let number, _, _): reporters[number]?.reportSoon()
            case .admissionChanged(let index), .activityQueued(let index, _), .queuedStepChanged(let index, _):
                if let run = dispatcher.engine.run(index) { reporters[run.state.namespace]?.reportSoon() }
            default: continue
            }
        }
    }

    func stop() {
        for reporter in reporters.values { reporter.end() }
        (reporters, ledgers) = ([:], [:])
    }

    private func answer(_ call: any ServiceCall, _ request: ReportUsageRequest) {
        let number = request.namespaceNumber
        guard job.leads, let namespace = dispatcher.engine.namespaces[number: number], namespace.isHome else {
            return call.failAsMoved()
        }
        guard let usage = try? ShardUsage(decoding: request.usage) else {
            return call.fail(.invalidArgument, "the request has no usage of a shard")
        }
        guard namespace.sharesLimits else {
            return call.fail(.failedPrecondition, "the namespace '\(namespace.name)' has no limits to share")
        }
        let ledger = ledgers[number] ?? UsageLedger(id: group.node.makeSecretWord())
        ledgers[number] = ledger
        let limits = namespace.sharedLimits
        var (grant, prompts) = ledger.take(usage, limits: limits, now: dispatcher.now)
        if dispatcher.engine.injectedBugs.contains(.limitsEachShard) {
            grant.ceilings = limits.ordered { $0.id < $1.id }.map { .init(limit: $0.id, count: Int64($0.count ?? 0)) }
            prompts = []
        }
        call.respond(ReportUsageResponse(grant: grant.encoded()))
        // A shard whose prompt is lost reports within a second anyway.
        for first in prompts {
            router?.callGroup(
                .shardOfNumber(number, hash: first), PromptUsageRequest(namespaceNumber: number), timeout: .seconds(1),
                keepsTime: false
            ) { _ in }
        }
    }
}

extension Namespace {
    fileprivate var sharesLimits: Bool {
        isSpread && (record[.running] > 0 || record[.storedBytes] > 0 || record.queues.contains(where: \.isLimited))
    }
}
