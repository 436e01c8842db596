import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// Draws a plan of the actions that bare engines can do. Each seed has some of their features, and always messages or children.
package func oraclePlan(seed: UInt64) -> Plan {
    var random = SeededRandom(seed: seed)
    let optional: [Feature] = [
        .updates, .activities, .timers, .children, .messages, .continuations, .retries, .cron, .cancellations,
        .terminations, .pauses, .resets, .deletions, .splits,
    ]
    var features = Set(optional.filter { _ in random.chance(perMille: 600) })
    if !features.contains(.messages) { features.insert(.children) }
    var plan = Planner.plan(seed: seed, features: features, shards: true)
    (plan.nodeCount, plan.shardCount) = (1, max(2, plan.shardCount))
    plan.steps.removeAll { $0.words[0] != "split" && !BareClients.actionNames.contains($0.words[0]) }
    return plan
}

/// Runs the plan on bare engines. Without delays, shards must give the answers and histories of one group. With delays, the
/// auditor's rules must hold.
/// - Returns: `callCount` counts the calls of clients and of the worker, in both runs if there are two.
package func compareShards(_ plan: Plan, seed: UInt64, delaysMessages: Bool) -> (findings: [Finding], callCount: Int) {
    compareShards(plan, seed: seed, delaysMessages: delaysMessages, bugs: [])
}

func compareShards(_ plan: Plan, seed: UInt64, delaysMessages: Bool, bugs: InjectedBugs) -> (
    findings: [Finding], callCount: Int
) {
    let shards = BareCluster(shardCount: max(2, plan.shardCount), bugs: bugs)
    play(plan, on: shards, seed: seed, delaysMessages: delaysMessages, splits: true)
    guard !delaysMessages else {
        let runs = shards.workflowIDs.flatMap(shards.runs).map(Run.init)
        shards.auditor.audit(runs)
        for wait in shards.auditor.waits(in: runs, limits: [:]) { shards.auditor.report(wait.rule, "\(wait)") }
        return (shards.auditor.findings, shards.answers.count)
    }
    let oneGroup = BareCluster(shardCount: 1, bugs: bugs)
    play(plan, on: oneGroup, seed: seed, delaysMessages: false, splits: false)
    if let difference = Transcript(shards).difference(from: Transcript(oneGroup)) {
        shards.auditor.report(.sameAsOneGroup, difference)
    }
    return (shards.auditor.findings, shards.answers.count + oneGroup.answers.count)
}

/// Leaves out halves, then quarters, down to single steps, while the plan breaks the same rule.
package func shrinkOraclePlan(_ plan: Plan, breaking finding: Finding, seed: UInt64, delaysMessages: Bool) -> (
    plan: Plan, finding: Finding
) {
    var (best, size) = ((plan: plan, finding: finding), plan.steps.count)
    while true {
        size = (size + 1) / 2
        let count = best.plan.steps.count
        for end in stride(from: count, to: 0, by: -max(1, size)) {
            var smaller = best.plan
            smaller.steps.removeSubrange(max(0, end - size)..<end)
            let findings = compareShards(smaller, seed: seed, delaysMessages: delaysMessages).findings
            if let same = findings.first(where: { $0.rule == finding.rule }) { best = (smaller, same) }
        }
        if size <= 1, best.plan.steps.count == count { return best }
    }
}

/// After the plan, all work has this much virtual time to come to rest.
private let restMillisecondsMax: Int64 = 600_000

/// Each step, deadline and answer of the worker takes a millisecond of its own, so their order is the same for any shards.
private func play(_ plan: Plan, on cluster: BareCluster, seed: UInt64, delaysMessages: Bool, splits: Bool) {
    var random = SeededRandom(seed: seed)
    let (agenda, clients) = (cluster.agenda, BareClients(cluster, seed: random.next()))
    let worker = BareWorker(cluster, seed: random.next(), hurriesAfterRefusals: !delaysMessages)
    let carrier = BareCarrier(cluster, seed: random.next())
    cluster.onEffect = { effect, key in
        switch effect {
        case .workflowTaskQueued(let run): worker.queued.insert(.init(run: key(run)))
        case .activityQueued(let run, let eventID): worker.queued.insert(.init(run: key(run), eventID: eventID))
        case .hasRemoteMessages(let run): carrier.senders.insert(key(run))
        default: break
        }
    }
    for step in plan.steps {
        agenda.add(after: step.milliseconds) {
            guard step.words[0] == "split" else { return clients.perform(step) }
            if splits { cluster.split(halves: step[0] == "halving", isCommitted: step[1] == "toTheEnd") }
        }
    }
    let length = plan.steps.map(\.milliseconds).max() ?? 0
    agenda.add(after: length) {
        worker.isWindingDown = true
        for id in cluster.workflowIDs { cluster.apply(.unpause(request: .init(workflowID: id)), for: id) }
    }
    let end = agenda.now + Int64(length) + restMillisecondsMax
    while let time = [agenda.nextTime, cluster.nextDeadline].compactMap({ $0 }).min(), max(time, agenda.now) < end {
        agenda.now = max(time, agenda.now + 1)
        if let run = cluster.dueRuns.first { cluster.advance(run) } else { agenda.performNext() }
        if delaysMessages { carrier.sendWithDelays() } else { carrier.deliverAll() }
        clients.followUpdates()
        worker.poll()
    }
    if agenda.nextTime != nil || !carrier.senders.isEmpty {
        cluster.auditor.report(.workContinues, "the runs or their messages do not come to rest")
    }
    agenda.removeAll()
}
