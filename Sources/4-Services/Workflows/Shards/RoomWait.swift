import RaftoralBase
import RaftoralCluster

/// Repeats a command while its shard gets a slot from the home, so that callers are refused only at the limit of the whole namespace.
package struct RoomWait {
    /// Further attempts of a start or a reset whose group waits for its share of a quota or a limit. They take about 3 s.
    private static let roomAttemptCountMax: UInt64 = 12
    private static let pauseStepMilliseconds: UInt64 = 40

    private var number: UInt64 = 1

    package init() {}

    /// Returns false if the refusal stands.
    func repeats(on node: NodeContext, _ attempt: @escaping (RoomWait) -> Void) -> Bool {
        guard number <= Self.roomAttemptCountMax, node.phase == .running else { return false }
        var next = self
        next.number += 1
        _ = node.clock.schedule(after: .milliseconds(number * Self.pauseStepMilliseconds)) { [next] in attempt(next) }
        return true
    }
}
