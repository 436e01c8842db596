import RaftoralBase

/// Lets the proposals of a busy leader collect while earlier entries are in flight. Each batch costs every node a message, an
/// `fdatasync` and several wake-ups, whatever its size.
final class ProposalBatching {
    /// With fewer proposals in flight, none is held back.
    static let proposalCountMin = 8
    /// The longest delay of a proposal. On a slow network or disk, several batches are still in flight at once.
    static let delayMicrosecondsMax: UInt64 = 1_000

    private let node: NodeContext
    private var timer: (any ScheduledTimer)?
    private var deadline: Nanoseconds = 0

    init(node: NodeContext) { self.node = node }

    /// True: the group's new proposals wait for a later turn, which is sure to come.
    func holdsBack(_ group: RaftGroup, isWriting: Bool, now: Nanoseconds) -> Bool {
        guard group.proposals.hasUnproposed, group.proposals.count >= Self.proposalCountMin, group.isLeader,
            isWriting, timer == nil || now < deadline
        else {
            timer.take()?.cancel()
            return false
        }
        if timer == nil {
            let delay = Self.delayMicrosecondsMax * 1_000
            deadline = now + delay
            timer = node.clock.schedule(after: delay) { [self] in
                deadline = 0
                node.requestTurn()
            }
        }
        return true
    }
}
