import RaftoralAuditor
import RaftoralBase
import RaftoralEngineMessages

extension InjectedBug {
    static let ofOwners: [InjectedBug] = [
        ownerBug(
            "a worker's lease misses a suspend", OwnerChecker.leaseRule,
            """
            1 0 startErrand 1 flakyStep
            2 500 freezeOwner suspended all 7000
            3 9000 startErrand 1 nap
            """
        ) { $0.leasesMissSuspends = true },
        ownerBug(
            "no lost worker counts against its runs", OwnerChecker.poisonRule, "1 0 startPoison 1 trapInStep"
        ) {
            $0.distortion = {
                guard case .endWorker(var end) = $0 else { return $0 }
                end.token = 0
                return .endWorker(end)
            }
        },
        ownerBug(
            "the late record of a former owner counts", "only the owner records",
            "1 0 proposals late 20000\n"
                + (101...130).map { "\($0) 0 startErrand 1 parallelSteps threeSteps threeSteps\n" }.joined()
                + "2 400 killOwner killed all 7000"
        ) { $0.bugs = [.ignoresEpochs] },
    ]

    private static func ownerBug(
        _ name: String, _ rule: String, _ steps: String, _ inject: @escaping @Sendable (inout SimulationOptions) -> Void
    ) -> InjectedBug {
        planBug("owners: \(name)", rule, [.owners]) {
            $0.plan = try? Plan("nodes 1 shards 1 archive false\n0 0 useOwners 2 bareNodes\n" + steps)
            inject(&$0)
        }
    }
}
