import RaftoralBase
import RaftoralCluster
import RaftoralEngineMessages

/// Repeats a command while its shard gets a slot from the home, so that callers are refused only at the limit of the whole namespace.
enum RoomWait {
    /// Further attempts of a start or a reset whose group waits for its share of a quota or a limit. They take about 3 s.
    private static let roomAttemptCountMax: UInt64 = 12
    private static let pauseStepMilliseconds: UInt64 = 40

    static func propose<Outcome: Equatable>(
        on node: NodeContext, while refusal: Outcome, number: UInt64 = 1,
        completion: @escaping (Result<Outcome, CommandError>) -> Void,
        attempt: @escaping (@escaping (Result<Outcome, CommandError>) -> Void) -> Void
    ) {
        attempt { result in
            guard (try? result.get()) == refusal, number <= roomAttemptCountMax, node.phase == .running else {
                return completion(result)
            }
            _ = node.clock.schedule(after: .milliseconds(number * pauseStepMilliseconds)) {
                propose(on: node, while: refusal, number: number + 1, completion: completion, attempt: attempt)
            }
        }
    }
}
