import RaftoralBase

// Durable functions, and the troubles in which a cluster half works.
extension Action {
    private static let stage: [Parameter] = [
        .word(FunctionCode.Stage.allCases.map(\.rawValue)), .word(["300", "1500", "4000", "8000", "20000"]),
    ]
    private static let victims = Parameter.word(BadDay.Victims.allCases.map(\.rawValue) + ["all"])
    /// By then functions are under way.
    private static let later = Rarity(counts: 1...1, percents: 40...90)

    static let ofBadDays: [Action] = [
        cluster(
            "function", .functions, rarely: .init(counts: 8...16, percents: 0...80),
            [.word(["plain", "commented"])] + stage + stage
        ) { $0.app?.call("f\($1.number)", stages: $1.rest(from: 1), isCommented: $1[0] == "commented") },
        cluster("olderWorker", .functions, rarely: .init(counts: 0...1)) { exam, _ in
            exam.app?.worker.addOlderWorker(for: .seconds(2))
        },
        cluster("badDeploy", .functions, rarely: .init(counts: 0...2), [.word(["8000", "20000"])]) {
            $0.app?.worker.deployBug("bug\($1.number)", for: $1.time(0))
        },
        cluster("cutOffApp", .absentApps, rarely: later, [.word(["13000", "4000"])]) {
            BadDay($0, $1)?.cutOffApp(for: $1.time(0))
        },
        cluster(
            "slowDisks", .slowDisks, rarely: later,
            [victims, .word(["2000", "700", "1500", "5000"]), .word(["plain", "killingLeader"])]
        ) { BadDay($0, $1)?.delaySyncs(by: $1.time(1), killsLeader: $1[2] == "killingLeader") },
        cluster("hangDisks", .hungDisks, rarely: later, [victims]) {
            BadDay($0, $1)?.delaySyncs(by: SyncDelay.hung, killsLeader: false)
        },
        cluster("stopInOrder", .restarts, rarely: .init(counts: 1...2, percents: 40...90), [victims]) {
            BadDay($0, $1)?.stopInOrder()
        },
        cluster(
            "bootClocks", .bootClocks, rarely: later,
            [victims, .word(["stale", "stale", "ahead", "right"]), .word(["inOutage", "inOutage", "alone"])]
        ) { BadDay($0, $1)?.boot(BadDay.BootClock(rawValue: $1[1]) ?? .stale, inOutage: $1[2] != "alone") },
        cluster("switchSites", .switches, rarely: later, [.word(["1000", "20", "200", "600"])], if: \.canPromote) {
            BadDay($0, $1)?.switchSites(requestTime: $1.time(0))
        },
        cluster(
            "loseSite", .lostSites, rarely: later, [.word(["1000", "3000"]), .word(["15000", "2000"])],
            if: \.canPromote
        ) { BadDay($0, $1)?.loseSite(lostTime: $1.time(0), outage: $1.time(1)) },
        cluster(
            "restoreGroup", .lostGroups, rarely: later, [.word(["2", "1", "3"]), .word(["4000", "1500"])],
            if: { $0.shardCount > 1 }
        ) { BadDay($0, $1)?.restore(GroupID(UInt64($1[0]) ?? 1), lostTime: $1.time(1)) },
    ]
}

extension Plan {
    fileprivate var canPromote: Bool { hasArchive && !hasGroups }

    var hasApp: Bool { steps.contains { $0.action?.feature.isOfBadDays == true } }
    /// These faults overlap at random, so nobody can say whether a worker could reach the cluster.
    var hasRoughFaults: Bool {
        steps.contains {
            [.faults, .proposalFaults, .lastingFaults, .backups, .promotions].contains($0.action?.feature)
        }
    }
}

extension Plan.Step {
    fileprivate func time(_ argument: Int) -> Nanoseconds { .milliseconds(UInt64(self[argument]) ?? 1) }
}
