import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// Tells whether a read of this node's store is current. The replica may be behind its group, and the store behind the replica.
/// The status has to answer in both cases, so it reports the age of its figures instead of waiting.
struct Freshness: Sendable {
    /// A node without a known problem waits this many times longer, because it is probably only busy.
    private static let patienceFactor: UInt64 = 3

    /// The replica has all that was acknowledged before the call.
    private let isConfirmed: Bool
    private let changedIndex: LogIndex
    private let appliedMilliseconds: Int64

    static func check(_ workflows: Workflows, completion: @escaping (Freshness) -> Void) {
        let (group, node) = (workflows.group, workflows.node)
        var waiter: ((Freshness) -> Void)? = completion
        func finish(isConfirmed: Bool) {
            waiter.take()?(
                Freshness(
                    isConfirmed: isConfirmed, changedIndex: workflows.engine.changedIndex,
                    appliedMilliseconds: workflows.engine.newestMilliseconds))
        }
        guard group.leader != .none else { return finish(isConfirmed: false) }
        let patience = node.limits.node.surveyMilliseconds * (group.diskProblem == nil ? patienceFactor : 1)
        let timer = node.clock.schedule(after: .milliseconds(patience)) { finish(isConfirmed: false) }
        group.readBarrier {
            timer.cancel()
            finish(isConfirmed: (try? $0.get()) != nil)
        }
    }

    /// The time of the store's state, for `GetOverviewResponse.stateMilliseconds`. Nil: the state is current.
    func outdatedMilliseconds(of database: StateDatabase, hasLeader: Bool) throws(StorageError) -> Int64? {
        let head = try database.first("SELECT applied_index, machine FROM head", []) {
            (index: LogIndex($0.number(0)), settings: $0.bytes(1))
        }
        guard (head?.index ?? 0) < changedIndex else {
            return isConfirmed && hasLeader ? nil : max(1, appliedMilliseconds)
        }
        return max(1, (try? MachineSettings.milliseconds(inStoredSettings: head?.settings ?? [])) ?? 0)
    }
}
