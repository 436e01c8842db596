import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// Proposes the conversion of the runs of release 0.1.0, once no member runs that release. Every node does, because the leader may
/// run release 0.2.0, which applies the command but waits for an operator to propose it.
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
        guard isNeeded, !isInFlight, group.protocolLevel >= Version.engineLevel, group.leader != .none,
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
            let keepsReasons = group.protocolLevel >= Version.rulesLevel
            group.propose(.adoptFunctions(count: UInt32(count ?? 1), keepsTimeoutReasons: keepsReasons)) {
                [self] result in
                isInFlight = false
                if case .success = result { tick() }
            }
        }
    }

    /// `raftoral cluster upgrade` asks until nothing is left.
    func upgrade(_ call: any ServiceCall, _ request: UpgradeRequest) {
        guard group.protocolLevel >= Version.engineLevel else {
            return call.fail(
                .failedPrecondition, "not before all nodes of the cluster run version \(Version.text) or later")
        }
        group.readBarrier { [self] result in
            if case .failure(let error) = result { return call.fail(error) }
            // The pause keeps a client that asks in a loop from printing a line for each request.
            _ = group.node.clock.schedule(after: isNeeded ? .milliseconds(500) : 0) { [self] in
                call.respond(UpgradeResponse(left: UInt64(max(leftCount, isNeeded ? 1 : 0))))
            }
        }
    }
}
