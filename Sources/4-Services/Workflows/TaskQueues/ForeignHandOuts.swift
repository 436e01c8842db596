import RaftoralBase
import RaftoralEngineMessages

/// The newest tasks that other nodes have handed out, which they may yet ask to have back.
struct ForeignHandOuts {
    /// Older ones are forgotten. If such a task has not reached its worker, it times out.
    static let countMax = 4_096

    private var handOuts: Deque<(requestID: String, token: TaskToken)> = []

    mutating func add(_ token: TaskToken, for requestID: String) {
        if handOuts.count == Self.countMax { handOuts.removeFirst() }
        handOuts.append((requestID, token))
    }

    mutating func take(_ requestIDs: Set<String>) -> [TaskToken] {
        var tokens: [TaskToken] = []
        for _ in 0..<handOuts.count {
            let handOut = handOuts.removeFirst()
            if requestIDs.contains(handOut.requestID) { tokens.append(handOut.token) } else { handOuts.append(handOut) }
        }
        return tokens
    }
}
