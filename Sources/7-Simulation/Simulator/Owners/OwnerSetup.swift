/// Has workers execute the Swift workflows of a simulation, as remote owners of their runs.
package struct OwnerSetup: Sendable {
    enum Nodes: String, CaseIterable {
        /// No node has the code.
        case bareNodes
        /// Every other node has it.
        case mixedNodes
    }

    /// For each namespace.
    var workerCount = 2
    var nodes = Nodes.bareNodes

    func givesCode(toSlot slot: Int, seed: UInt64) -> Bool { nodes == .mixedNodes && (seed &+ UInt64(slot)) % 2 == 0 }
}

/// What the summary of seeds counts, to show that their remote owners have met trouble.
package enum OwnerEvent: String, CaseIterable, Sendable {
    case started, stopped, killed, frozen, suspended
    case cutOff = "cut off"
    case trapped, deployed
    case attempts
    /// A step has begun anew, because its execution was lost.
    case repeatedAttempts = "repeated attempts"
    case poisonousRuns = "stalled poisonous runs"
    /// Faults have taken three owners from such a run.
    case unluckyRuns = "other stalled runs"
    case elections, splits, restores

    package static func text(of counts: [OwnerEvent: Int]) -> String {
        allCases.map { "\($0.rawValue) \(counts[$0] ?? 0)" }.joined(separator: ", ")
    }
}
