import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
import RaftoralWorkflows

/// Proposes the conversion of the runs of release 0.1.0, once the cluster has reached the floor. The group raises its level only
/// after that.
final class Conversion: GroupService {
    /// Runs that one log entry converts.
    private static let runCountPerEntryMax = 500
    /// The size of the runs that one log entry converts, on the loop. A larger run has an entry to itself.
    private static let byteCountPerEntryMax = 8 << 20

    private let group: any Group
    private let machine: EngineMachine
    private var isInFlight = false

    init(_ workflows: Workflows) { (group, machine) = (workflows.group, workflows.machine) }

    private var former: (any FormerRuns)? { machine.engine.formerRuns }
    private var isNeeded: Bool { former.map { $0.takesStarts || $0.runCount > 0 } ?? false }
    private var leftCount: Int { former?.runCount ?? 0 }

    func tick() {
        guard isNeeded, !isInFlight, !group.awaitsUpgrade, group.leader != .none,
            group.appliedIndex > 0, group.node.phase == .running
        else { return }
        isInFlight = true
        // A node that is behind may only lack the entries that have converted the runs.
        group.readBarrier { [self] result in
            guard case .success = result, isNeeded else {
                isInFlight = false
                return
            }
            group.node.log(.notice, "converting the workflows of release 0.1.0", ["left": "\(leftCount)"])
            let count = machine.engine[LegacyState.self]?.runs.handOverCount(
                countMax: Self.runCountPerEntryMax, byteCountMax: Self.byteCountPerEntryMax)
            group.propose(.adoptFunctions(count: UInt32(count ?? 1), keepsTimeoutReasons: true)) {
                [self] result in
                isInFlight = false
                if case .success = result { tick() }
            }
        }
    }
}
