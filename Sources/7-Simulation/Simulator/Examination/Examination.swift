import RaftoralAuditor
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Carries out a plan on a simulated cluster, and has the auditor judge what the clients and workers have seen.
package final class Examination {
    package let plan: Plan
    let outside: Outside
    let clients: Clients
    let workers: Workers
    /// Nil unless the plan has steps for it.
    let app: App?
    private(set) lazy var lastingFaults = LastingFaults(self)
    /// A promotion replaces it.
    package var cluster: Simulation
    var replacedCluster: Simulation?
    var releaseCounts = (sent: 0, answered: 0)
    private var runs: [Run] = []
    /// The auditor has found something that is not expected, or after which nothing more can be learned.
    private var isStopped = false
    private let options: SimulationOptions

    /// The report of a plan with so few steps has all histories. Others have those of the workflows in their findings.
    private static let shortPlanStepCount = 25

    init(_ plan: Plan, _ options: SimulationOptions) {
        (self.plan, self.options) = (plan, options)
        cluster = Simulation(options.adapted(to: plan))
        outside = Outside(cluster.world)
        clients = Clients(outside, cluster.network)
        workers = Workers(outside, cluster.network)
        app = plan.hasApp ? App(outside, cluster.network) : nil
        if plan.hasObjects { clients.objects = ObjectApp(clients, plan) }
        if plan.hasErrands { clients.errands = Errands(clients) }
        if plan.hasRoughFaults { app?.rules.workerAbsentUntil = .max }
        // A load balancer leaves out the machines that stay down.
        outside.addresses = { [unowned self] in
            (cluster.active + (replacedCluster?.active ?? [])).filter { !$0.isSwitchedOff }.map(\.address)
        }
        outside.anyPlacement = { [unowned self] in cluster.groups.map { [namespaceGroupKey: $0.anyPlacement()] } ?? [:]
        }
        outside.auditor.onFinding = { [unowned self] _ in isStopped = true }
        outside.finishesSteps = options.seed % 4 != 1
        outside.hasGroups = plan.hasGroups
        outside.auditor.calm = plan.calm(on: cluster.profile)
        cluster.servers[Webhooks.host] = Webhooks.server(outside)
        for cast in plan.firstSteps(of: "createSchedule").map(\.cast) {
            let part = plan.part(of: cast)
            // A reset in another shard reaches its schedule too late to keep the next action from overlapping it.
            let mayOverlap = part.has("allowAll") || part.hasGroups && part.has("reset", "repairRun", "repair")
            if !mayOverlap { outside.auditor.exclusiveSchedules.append(cast.scheduleID + "-") }
            if part.has("terminateOther") { outside.auditor.terminatingSchedules.append(cast.scheduleID + "-") }
        }
    }

    package var hasFailed: Bool { cluster.checker.violation != nil || isStopped }

    func run() -> SimulationOutcome {
        // Nodes on other threads of the process read this flag, so a simulation without the bug must not write it.
        let scattersCalls = options.bugs.contains(.scattersCalls)
        if scattersCalls { StableHash.scattersCalls = true }
        defer { if scattersCalls { StableHash.scattersCalls = false } }
        let phases = [
            begin, work, checkLastingFaults, heal, settleApp, awaitSteps, auditErrands, audit, auditObjects,
            checkArchive, checkNodes,
        ]
        for phase in phases where !hasFailed { phase() }
        return finish()
    }

    // MARK: - The phases

    private func begin() {
        clients.examination = self
        cluster.begin()
        cluster.groups?.addSpares(plan.count(of: "split") * plan.nodeCount)
        wait(for: "the current rules") {
            leaders.count == plan.shardCount
                && leaders.allSatisfy { $0.node?.workflows.engine.rules.isBelowFloor == false }
        }
        for endpoint in [Handler.endpoint, Handler.webEndpoint] where plan.usesNexus {
            perform { await self.clients.caller.send(Temporal.CreateNexusEndpointRequest(spec: endpoint)) }
        }
        if let app { perform { [self] in await app.begin(shardCount: plan.shardCount, clients.caller) } }
        if let objects = clients.objects { perform { await objects.begin() } }
        beginOwners()
        watchPruning()
        workers.begin(for: plan)
    }

    private func work() {
        cluster.isRough = true
        var time: UInt64 = 0
        for step in plan.steps where !hasFailed {
            if step.milliseconds > time { cluster.pass(.milliseconds(step.milliseconds - time)) }
            time = step.milliseconds
            switch step.action?.body {
            case .client(let body): clients.run { [clients] in await body(clients, step) }
            case .cluster(let body):
                outside.log.record("\(step.tag) \(step.words.joined(separator: " "))")
                body(self, step)
            case nil: break
            }
        }
        cluster.pass(.milliseconds(200))
        cluster.isRough = false
        outside.isWindingDown = true
        cluster.checker.proposalFaults.end()
        cluster.disturbedUntil = max(cluster.disturbedUntil, cluster.checker.proposalFaults.quietAt)
    }

    private func checkLastingFaults() {
        guard lastingFaults.isAnyActive else { return }
        cluster.pass(.seconds(30)) { cluster.world.now > cluster.disturbedUntil }
        lastingFaults.renew()
        let areAllUp = lastingFaults.areAllGroupsUp
        for step in plan.firstSteps(of: "useNamespace") {
            // Each probe has another id, and so perhaps another shard.
            for _ in 0..<3 where !hasFailed {
                perform { await Probe(self.clients).checkTasks(in: step.cast.namespace) }
            }
        }
        if !hasFailed { perform { await Probe(self.clients).checkWork(areAllGroupsUp: areAllUp) } }
    }

    private func heal() {
        lastingFaults.heal()
        cluster.pass(.seconds(30)) { cluster.world.now > cluster.disturbedUntil }
        cluster.endFaults()
        guard lastingFaults.hasHadAny else { return }
        let addresses = cluster.addresses
        perform {
            await Probe(self.clients).checkWork(areAllGroupsUp: true)
            await Probe(self.clients).checkNodes(at: addresses)
        }
    }

    private func settleApp() {
        guard let app else { return }
        var isSettled = false
        app.settle { isSettled = true }
        wait(for: "the functions", seconds: 400) { isSettled }
        app.end()
    }

    private func awaitSteps() {
        guard !cluster.pass(.seconds(400), until: { hasFailed || clients.openStepCount == 0 }) else { return }
        outside.auditor.report(.workContinues, "\(clients.openStepCount) procedures of the operator do not end")
    }

    private func audit() {
        perform {
            guard let runs = await Settlement(self.clients, self.plan).settle() else { return }
            self.outside.auditor.audit(runs)
            self.checkLimits(runs)
            await self.checkJobs(runs)
            self.runs = runs
            if self.plan.has("sample") { await ListSurvey(self.clients).check() }
            self.cluster.statistics.executionsStarted = runs.count
            self.cluster.statistics.executionsEnded = runs.count { !$0.isOpen }
        }
    }

    private func auditObjects() {
        guard let objects = clients.objects else { return }
        perform {
            let runs = await ObjectSettlement(objects).settle()
            self.runs += runs
            self.cluster.statistics.executionsStarted += runs.count
            self.cluster.statistics.executionsEnded += runs.count { !$0.isOpen }
        }
    }

    /// A restore may undo a limit.
    private func checkLimits(_ runs: [Run]) {
        guard outside.era == 0 else { return }
        for step in plan.firstSteps(of: "limit") where !plan.part(of: step.cast).has("changeLimit") {
            guard let time = clients.limitTimes[step.number], let limit = Int(step[1]) else { continue }
            outside.auditor.checkLimit(limit, of: step.cast.workflowType, since: time, in: runs)
        }
    }

    private func checkJobs(_ runs: [Run]) async {
        guard !plan.has("wrongClock", "bootClocks") else { return }
        for step in plan.steps where step.words[0] == "batch" {
            let request = Temporal.DescribeBatchOperationRequest(namespace: defaultNamespace, jobID: step.tag)
            guard let job = await clients.read(request, step) else { continue }
            outside.auditor.checkJob(
                job, of: step.cast.workflowType, after: clients.runsBeforeJobs[step.number] ?? [], in: runs,
                skewMilliseconds: plan.hasGroups ? 2_000 : 0)
        }
    }

    /// The checks from inside, which see what no client can.
    private func checkNodes() {
        workers.end()
        cluster.awaitRecovery(ofArchive: false)
        cluster.endTogether()
    }

    private func finish() -> SimulationOutcome {
        workers.end()
        app?.end()
        clients.end()
        lastingFaults.end()
        let former = replacedCluster?.finish()
        cluster.standbys?.end()
        var outcome = cluster.finish()
        outcome.tails = (former?.tails ?? []) + outcome.tails + [("the clients", outside.log.tail)]
        let details = outside.auditor.findings.map(\.detail).joined()
        let named = Set(
            runs.filter { details.contains($0.runID) }.map(\.workflowID)
                + outside.auditor.findings.compactMap(\.workflowID))
        outcome.tails += runs.filter { plan.steps.count <= Self.shortPlanStepCount || named.contains($0.workflowID) }
            .map { ($0.name, $0.summary) }
        outcome.examined = ExaminationReport(plan, outside, features: clients.features.values)
        outcome.judge(outside.auditor.findings)
        return outcome
    }

    // MARK: - For actions

    package func wait(for goal: String, seconds: UInt64 = 120, until isReached: () -> Bool) {
        guard !cluster.pass(.seconds(seconds), until: { hasFailed || isReached() }) else { return }
        cluster.checker.fail("liveness", "waited in vain for \(goal); \(cluster.whatIsMissing)")
    }

    /// Lets time pass until the clients have done this.
    package func perform(_ body: @escaping () async -> Void) {
        var isDone = false
        clients.machine.loop.run {
            await body()
            isDone = true
        }
        if !cluster.pass(.seconds(2_000), until: { isDone }) {
            cluster.checker.fail("liveness", "a check does not end")
        }
    }

    /// Decides what the words of a step leave open.
    func choice(_ step: Plan.Step) -> UInt64 {
        var random = cluster.world.random(step.tag)
        return random.next()
    }

    var leaders: [SimulatedMember] { cluster.active.filter { $0.workflowGroup?.role == .leader } }

    func anyLeader(_ step: Plan.Step) -> SimulatedMember? {
        var random = SeededRandom(seed: choice(step))
        return random.pick(leaders)
    }

    func anyWorker(_ step: Plan.Step) -> Worker? {
        var random = SeededRandom(seed: choice(step))
        return random.pick(workers.running)
    }
}

extension SimulationOptions {
    /// The plan takes the place of the other workloads, and of the schedule of faults.
    fileprivate func adapted(to plan: Plan) -> SimulationOptions {
        var options = self
        var random = SimulatedWorld(seed: seed).random("profile")
        var profile = self.profile ?? FaultProfile(drawnFrom: &random)
        (profile.weights, profile.workerThinkMilliseconds, profile.scenarios) = ([:], nil, [])
        profile.driftPartsPerMillionMax = min(profile.driftPartsPerMillionMax, GroupProfile.driftPartsPerMillionMax)
        if self.profile == nil {
            // The other seeds try the roughest machines. Here they would leave few calls that succeed.
            profile.lossPerMille = plan.has("fault") ? profile.lossPerMille / 5 : 0
            profile.workLatency =
                min(profile.workLatency.lowerBound, 2_000_000)...min(profile.workLatency.upperBound, 8_000_000)
            profile.chunkPerMille /= 10
            profile.tickMilliseconds = plan.hasApp ? 100 : 200
            profile.promptTurnsPerMille = max(profile.promptTurnsPerMille, 900)
            profile.snapshotEntryCount = random.drawLogarithmic(100...2_000)
            profile.keptEntryCount = random.draw(0...profile.snapshotEntryCount - 1)
        }
        let isDrill = plan.has(["drill"])
        if isDrill {
            (profile.latency, profile.workLatency) = (50_000...200_000, 50_000...400_000)
            profile.driftPartsPerMillionMax = 0
        }
        (options.profile, options.weights, options.clientCount, options.nodeCount) = (profile, nil, 0, plan.nodeCount)
        (options.usesGroups, options.usesShards, options.usesArchive) = (false, false, plan.hasArchive)
        options.archiveProfile = ArchiveProfile()
        if plan.has("bootClocks") {
            options.archiveProfile?.configuration.keepMilliseconds = BadDay.archiveKeepMilliseconds
        }
        options.groupProfile = nil
        options.hasTightLimits = hasTightLimits || seed % 2 == 0 && !isDrill
        options.owners = plan.ownerSetup
        options.register = { [hasSwiftObjects = plan.hasSwiftObjects] registry, effects in
            SwiftCode.register(in: &registry, effects)
            if hasSwiftObjects { SwiftCounter.register(in: &registry, effects) }
            if isDrill { plan.drills?.register(in: &registry) }
        }
        guard plan.hasGroups else { return options }
        var groups = GroupProfile()
        (groups.nodeCount, groups.firstShardCount, groups.ledgerPauseMilliseconds) = (
            plan.nodeCount, plan.shardCount, nil
        )
        groups.spreadPerMille = isDrill ? 0 : 700
        options.groupProfile = groups
        return options
    }
}
