import RaftoralBase
import RaftoralProtobuf
import RaftoralRouter

/// The completions that this node has proposed, and whose responses carry tasks. If its disk hangs, the others commit them, and it cannot respond.
/// Temporal's workers would give up before they try another node. So this node repeats their calls at the leader.
struct UnappliedCompletions {
    private static let patienceMilliseconds: UInt64 = 1_000

    private struct Completion {
        let call: any ServiceCall
        let request: any MethodRequest
        let since: Nanoseconds
        var askedLeader = NodeID.none
    }

    private var completions: [UInt64: Completion] = [:]
    private var lastNumber: UInt64 = 0

    var isEmpty: Bool { completions.isEmpty }

    mutating func add(
        _ call: any ServiceCall, _ request: any MethodRequest, now: Nanoseconds
    ) -> UInt64 {
        lastNumber += 1
        completions[lastNumber] = Completion(call: call, request: request, since: now)
        return lastNumber
    }

    mutating func remove(_ number: UInt64) { completions[number] = nil }

    /// Each leader is asked once.
    mutating func repeatOverdue(at leader: NodeID, by router: Router, now: Nanoseconds) {
        for number in completions.keys.ordered() {
            guard let one = completions[number], one.askedLeader != leader, !one.call.isCancelled,
                now >= one.since + .milliseconds(Self.patienceMilliseconds)
            else { continue }
            reached("a slow node repeats a completion at its leader")
            completions[number]?.askedLeader = leader
            router.alsoAskLeader(one.call, one.request)
        }
    }
}
