import RaftoralAuditor
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralMessages
@_spi(Simulation) import RaftoralNode
import RaftoralTemporalMessages

/// What a cluster owes during any trouble: it works if its majorities can, and otherwise its status says so.
struct Vitals {
    private static let electionSeconds: UInt64 = 90
    /// A function with one step needs 7 commits, and each may wait for several syncs of 5 s.
    private static let functionSeconds: UInt64 = 240
    /// An update of the state store with syncs of 5 s.
    private static let storeSeconds: UInt64 = 30
    private static let clockErrorMillisecondsMax: Int64 = 30_000
    private static let catchUpTime = Nanoseconds.seconds(60)

    private let exam: Examination
    private let app: App

    init(_ exam: Examination, _ app: App) { (self.exam, self.app) = (exam, app) }

    private var cluster: Simulation { exam.cluster }
    private var auditor: Auditor { exam.outside.auditor }
    private var replicas: [GroupObservation] { cluster.active.flatMap { $0.node?.observedGroups ?? [] } }

    private var leaderless: [GroupID] {
        let groups = [.membership] + (cluster.groups?.membership.workflowGroups ?? [.firstWorkflows])
        let led = replicas.filter { $0.role == .leader }.map(\.id)
        return groups.filter { !led.contains($0) }
    }

    var isWhole: Bool {
        cluster.active.allSatisfy { $0.node != nil } && leaderless.isEmpty && cluster.groups?.isSettled != false
    }

    func hasMajorities(without victims: [SimulatedMember], ofMembership: Bool = true) -> Bool {
        let ids = victims.compactMap(\.nodeID)
        return replicas.filter { ofMembership || $0.id != .membership }.map(\.configuration.voters).allSatisfy {
            $0.isEmpty || 2 * $0.count(where: ids.contains) < $0.count
        }
    }

    func requireLeaders() {
        if cluster.pass(.seconds(Self.electionSeconds), until: { exam.hasFailed || leaderless.isEmpty }) { return }
        guard !exam.hasFailed else { return }
        let term = replicas.map(\.term).max() ?? 0
        auditor.report(
            .leadersAreElected, "groups \(leaderless) have none after \(Self.electionSeconds) s, in term \(term)")
    }

    func requireWork() {
        let id = "probe-\(exam.outside.nextTag())"
        let seconds = Self.functionSeconds + backlogSeconds
        let hasEnded = app.call(id, stages: "empty 0")
        cluster.pass(.seconds(seconds)) { exam.hasFailed || hasEnded() }
        guard !exam.hasFailed, !hasEnded() else { return }
        auditor.report(
            .workContinues,
            "\(id) with one empty step has not ended after \(seconds) s; groups without a leader: \(leaderless)")
    }

    /// Seeds give some nodes room for only 1 to 8 tasks of a queue. Each read of further ones waits for an update of the store, and
    /// each of a function's 3 tasks may stand behind one of every other function. With the default room this is 0.
    private var backlogSeconds: UInt64 {
        let room = cluster.active.map { cluster.limits(of: $0.slot).node.queuedTaskCountPerQueueMax }.min() ?? .max
        return 3 * UInt64(app.openCount / max(1, room / 2)) * Self.storeSeconds
    }

    /// Precondition: a workflow group cannot commit. A node that does not answer misleads nobody.
    func requireReportOfOutage() {
        // Nobody can know that a disk hangs before something is written to it. The ids reach all shards.
        for _ in 0..<1 + 8 * (exam.plan.shardCount - 1) { app.call("probe-\(exam.outside.nextTag())", stages: "") }
        require(.statusShowsStalls, within: Probe.patience) {
            cluster.active.compactMap { member -> String? in
                guard let report = status(at: member)?.cluster, report.health != .down else { return nil }
                return "a group cannot commit, and the status of \(member.host) is '\(report.verdict)'"
            }.first
        }
    }

    /// Precondition: all clocks are right. A cluster's time never goes back, so one that is ahead can only be reported.
    func requireRightTime() {
        require(.timeFollowsClocks, within: Self.catchUpTime) {
            exam.leaders.compactMap { leader -> String? in
                guard let overview = status(at: leader), let clock = leader.loop?.wallMilliseconds else {
                    return "\(leader.host) has no status"
                }
                let lead = overview.nowMilliseconds - clock
                guard abs(lead) > Self.clockErrorMillisecondsMax, lead < 0 || overview.cluster.health == .well else {
                    return nil
                }
                return "its time is \(lead / 1_000) s from all clocks, and the status is '\(overview.cluster.verdict)'"
            }.first
        }
    }

    private func require(_ rule: Rule, within time: Nanoseconds, problem: () -> String?) {
        let end = exam.outside.now + time
        while !exam.hasFailed {
            let isLast = exam.outside.now >= end
            guard let found = problem() else { return }
            if isLast { return auditor.report(rule, found) }
            cluster.pass(.seconds(5)) { exam.hasFailed }
        }
    }

    private func status(at member: SimulatedMember) -> GetOverviewResponse? {
        let caller = Caller(exam.outside, exam.clients.machine.environment, seed: 1)
        caller.target = member.address
        var overview: GetOverviewResponse?
        exam.perform {
            overview = try? await caller.send(GetOverviewRequest(), timeout: 10, patience: 0).get()
            caller.close()
        }
        return overview
    }
}
