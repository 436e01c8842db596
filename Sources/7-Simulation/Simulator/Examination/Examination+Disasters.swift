import RaftoralArchive
import RaftoralAuditor
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralMessages
import RaftoralTemporalMessages
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode

// The procedures that replace a cluster or a group. The clients and workers keep running, with their caches and their retries.
extension Examination {
    /// An operator begins no such procedure in the middle of other trouble.
    func calmDown() -> Bool {
        guard !lastingFaults.hasHadAny, replacedCluster == nil else { return false }
        cluster.pass(.seconds(30)) { cluster.world.now > cluster.disturbedUntil && cluster.groups?.isSettled != false }
        return cluster.groups?.isSettled != false && !hasFailed
    }

    func losingTime(isOfAllGroups: Bool = true, _ procedure: () -> Void) {
        holdingWork(isOfAllGroups: isOfAllGroups) {
            outside.era += 1
            // The new cluster serves before the procedure ends.
            outside.auditor.namespaces.deprecationTimes = [:]
            procedure()
            outside.era += 1
            outside.auditor.timeHasGoneBack()
            return true
        }
    }

    private func awaitLeaders() {
        wait(for: "the new cluster") {
            !cluster.disasters.isUnderWay && cluster.groups?.disasters.isUnderWay != true
                && DefaultShards(cluster.active) != nil
                && cluster.active.allSatisfy { member in
                    // A node has joined only once the leader of group 0 has reached it.
                    guard let node = member.node, node.observedGroups.allSatisfy({ $0.appliedIndex > 0 }) else {
                        return false
                    }
                    return member.workflowGroup?.configuration.voters.contains(node.id) ?? true
                }
        }
    }

    /// - Parameter pausesSchedules: counts only with one group.
    func restore(pausesSchedules: Bool) {
        guard cluster.backups.newest != nil || cluster.groups?.disasters.newest != nil, calmDown() else { return }
        cluster.pass(.seconds(30)) { !cluster.backups.isFetching }
        losingTime {
            if let backup = cluster.backups.newest {
                cluster.disasters.restore(backup, pausesSchedules: pausesSchedules)
            } else {
                cluster.groups?.disasters.restore()
            }
            awaitLeaders()
        }
    }

    /// The disk with the newest log survives, so nothing is lost.
    func recover(choice: UInt64) {
        guard cluster.statistics.restores == 0, calmDown() else { return }
        holdingWork(isOfAllGroups: !plan.hasGroups) {
            let count = cluster.statistics.recoveries
            cluster.inflict(Fault(kind: .loseMajority, at: 0, duration: 0, choice: choice))
            awaitLeaders()
            return cluster.statistics.recoveries > count
        }
        if cluster.statistics.recoveries > 0 { outside.auditor.recoveredAt = outside.now }
    }

    func promote(isPlanned: Bool, oldReturns: Bool) {
        guard cluster.archive?.bucket.hasLostObjects == false, calmDown() else { return }
        promoteStandby(isPlanned: isPlanned) {}
        if oldReturns, let replacedCluster { restart(replaced: replacedCluster) }
    }

    /// - Parameter prelude: what happens once the standby follows.
    /// - Parameter keepsOld: the old machines run until the promotion ends, so they can announce the switch.
    func promoteStandby(isPlanned: Bool, keepsOld: Bool = false, after prelude: () -> Void) {
        guard let archive = cluster.archive, !plan.hasGroups else { return }
        let old = cluster
        wait(for: "a leader") { !leaders.isEmpty }
        let new = Simulation(old.options, beside: old)
        new.servers = old.servers
        let standbys = Standbys(new, archive)
        (new.standbys, standbys.clusterID) = (standbys, leaders.first?.node?.clusterID ?? "")
        new.checker.onViolation = { [unowned old] in old.checker.fail($0, $1) }
        let machine = new.addMember()
        machine.start()
        wait(for: "the standby to follow") { standbys.report(of: machine)?.phase == .following }
        guard let report = standbys.report(of: machine) else { return }
        prelude()
        func switchOff() {
            for member in old.active {
                member.isSwitchedOff = true
                member.end(silently: false, losesUnsynced: true)
            }
        }
        func switchOver(_ proof: Promotion.Proof) {
            if !keepsOld { switchOff() }
            standbys.promote([report], team: [0], proof, log: outside.log)
            wait(for: "the promotion") { machine.node != nil }
            switchOff()
            if let violation = old.checker.violation { new.checker.fail(violation.invariant, violation.detail) }
            old.checker.onViolation = { [unowned new] in new.checker.fail($0, $1) }
            (cluster, replacedCluster) = (new, old)
            new.owners = old.owners.take()
            new.owners?.cluster = new
        }
        if isPlanned {
            var index: LogIndex = 0
            perform { [caller = clients.caller] in
                let stop = StopClusterRequest(clusterID: standbys.clusterID)
                index = (try? await caller.send(stop, patience: 60).get())?.index ?? 0
            }
            wait(for: "the stop in the archive") { archive.chain(of: standbys.clusterID).lastIndex >= index }
            switchOver(.stopEntries([.firstWorkflows: index]))
            if machine.node?.workflows.engine.restoredIndex ?? 0 > index {
                outside.auditor.report(.workContinues, "a planned switch holds work")
            }
        } else {
            losingTime { switchOver(.oldClusterIsDown) }
        }
    }

    /// The machines boot again, and reach the bucket. A client still has their addresses.
    private func restart(replaced old: Simulation) {
        outside.replaced = Set(old.addresses)
        for member in old.active {
            member.isSwitchedOff = false
            member.start()
        }
        let caller = Caller(outside, clients.machine.environment, seed: 1)
        caller.target = old.addresses.first
        perform { [outside] in
            for number in 0..<50 {
                let id = "stray-\(number)"
                let start = Temporal.StartWorkflowExecutionRequest(ordered: id, tag: id, orders: "idle")
                if case .success = await caller.send(start, timeout: 1, patience: 0) { break }
                await caller.sleep(milliseconds: 60)
            }
            caller.close()
            outside.log.record("switches the replaced cluster off")
        }
        for member in old.active {
            member.isSwitchedOff = true
            member.end(silently: false, losesUnsynced: false)
        }
    }

    /// No plan lasts as long as its archive keeps its log.
    func watchPruning() {
        // A drill sets a short span, and checks it by itself.
        guard let archive = cluster.archive, !plan.has("drill") else { return }
        let check = archive.bucket.didDelete
        archive.bucket.didDelete = { [unowned outside] name in
            check(name)
            guard name.split(separator: "/").contains("log") else { return }
            outside.auditor.report(.archiveKeepsItsSpan, "\(name) is deleted within \(outside.now / .seconds(1)) s")
        }
    }

    /// An archive that cannot be restored has `Probe.patience` to be healed, or to show in the status.
    func checkArchive() {
        guard !plan.hasGroups, let archive = cluster.archive, let clusterID = cluster.active.first?.node?.clusterID
        else { return }
        let end = cluster.world.now + Probe.patience
        while !hasFailed {
            var time: Int64?
            perform { [clients] in time = await Probe(clients).timeOfArchivedWrite() }
            guard let time,
                let problem = ArchiveReader(archive, clusterID).problem(restoringTo: time, cluster.limits(of: 0))
            else { return }
            if cluster.world.now > end { return outside.auditor.report(.archiveRestores, problem) }
            cluster.pass(Probe.patience + 1)
        }
    }
}
