import RaftoralBase

extension Action {
    private static let chore = Parameter.word(Errand.Chore.harmless.map(\.rawValue))

    static let ofOwners: [Action] = [
        // It holds for the whole plan. Only `OwnerPlanner` draws it.
        cluster(
            "useOwners", .owners, rarely: .init(counts: 0...0),
            [
                .word(["1", "2", "3"]), .word(OwnerSetup.Nodes.allCases.map(\.rawValue)),
                .word(["sdkObjects", "swiftObjects"]),
            ]
        ) { _, _ in },
        client("startErrand", .owners, weight: 16, [.word(["1", "1", "2", "limited"]), chore, chore, chore]) {
            await $0.errands?.start($1)
        },
        client(
            "startPoison", .owners, rarely: .init(counts: 0...1, percents: 0...70),
            [.word(["1", "2"]), .word(Errand.Chore.poisonous.map(\.rawValue))]
        ) { await $0.errands?.start($1) },
        client(
            "hinderErrand", .owners, rarely: .init(counts: 0...6),
            [.word(["byCancellation", "byTermination", "byPause"])]
        ) {
            await $0.errands?.hinder($1)
        },
        cluster("deployOwners", .owners, rarely: .init(counts: 0...2), [.word(["2", "2", "1"])]) { exam, step in
            exam.cluster.owners?.deploy(UInt32(step[0]) ?? 1)
        },
        trouble("stopOwner", [.stopped]),
        trouble("killOwner", [.killed, .unplugged]),
        trouble("freezeOwner", [.frozen, .frozenAndMisled, .suspended, .suspendedUnawares]),
        trouble("cutOffOwner", [.cutOff, .deaf]),
    ]

    private static func trouble(_ name: String, _ kinds: [RemoteOwner.Trouble]) -> Action {
        cluster(
            name, .owners, rarely: .init(counts: 1...3, percents: 5...100),
            [
                .word(kinds.map(\.rawValue)), .word(["one", "one", "one", "all"]),
                .word(["50", "2000", "7000", "7000"]),
            ]
        ) { exam, step in
            let duration = Nanoseconds.milliseconds(UInt64(step[2]) ?? 1)
            exam.cluster.owners?.inflict(
                .init(rawValue: step[0]) ?? kinds[0], for: duration, choice: step[1] == "all" ? nil : exam.choice(step))
        }
    }
}
