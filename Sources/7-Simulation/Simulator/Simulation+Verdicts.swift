import RaftoralBase
import RaftoralCluster

// Which reasons a node may have not to start, or to stop.
extension Simulation {
    /// A node that was stopped by whatever accident has to start again.
    func judgeStart(of member: SimulatedMember, _ error: NodeError) {
        switch error {
        case .refusedCopy:
            if isRefusedRightly(member, error) { return }
            checker.fail("only copies are refused", "\(member.host): \(error.summary)")
        case .storage(let error):
            if isExpected(error, of: member) { return giveUp(member, error) }
            switch error {
            case .damaged, .newerVersion, .foreign:
                checker.fail("a node starts after a crash", "\(member.host): \(error)")
            default: break
            }
        case .joinRefused where member.joinedGroup.flatMap({ groups?.membership.record(of: $0)?.phase }) == .removed:
            // The operator corrects the flag.
            member.joinedGroup = .spare
        case .foreignCluster where options.plan?.has("takeAddress") == true: break
        case .cannotRestore, .foreignCluster, .nodeIDExists, .invalidLimits, .conflictingWorkflows, .invalidAddress:
            checker.fail("a node starts after a crash", "\(member.host): \(error.summary)")
        case .protocolTooOld, .noPeersFound, .joinRefused, .explained, .cannotRepair, .cannotRecover, .cannotUseBackup,
            .cannotBind,
            .cannotBindAdmin,
            .cannotSecure, .nothingToDo, .removed, .stopped:
            break
        }
    }

    func judgeStop(of member: SimulatedMember, _ error: NodeError) {
        switch error {
        case .cannotRestore:
            checker.fail("a node takes its leader's snapshot", "\(member.host): \(error.summary)")
        case .refusedCopy:
            if isRefusedRightly(member, error) { return }
            checker.fail("only copies are refused", "\(member.host): \(error.summary)")
        default: break
        }
    }
}
