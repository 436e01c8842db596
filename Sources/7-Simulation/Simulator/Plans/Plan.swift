import RaftoralBase

/// All that clients, operators and faults do in one run. It is drawn before the run, so that leaving a step out does not change
/// the others. Its text is what a failure prints, and what a test keeps:
///
///     nodes 3 shards 2 archive false
///     1 0 start a plain fail child b terminating idle
///     2 40 terminate a current
package struct Plan: Sendable, CustomStringConvertible {
    package struct Step: Sendable {
        /// Tags what the step's calls leave in histories. `repeat` names a step by it.
        package let number: Int
        /// After the beginning of the work, not counting the steps that the others wait for.
        let milliseconds: UInt64
        /// The name of an action, and its arguments.
        var words: [String]

        var action: Action? { Action.named[words[0]] }
        /// Only for an action that has one.
        var cast: Cast { Cast(of: self[0]) }
        var tag: String { "t\(number)" }
        package subscript(argument: Int) -> String { argument + 1 < words.count ? words[argument + 1] : "" }

        /// The arguments from this one on.
        func rest(from argument: Int) -> String { words.dropFirst(argument + 1).joined(separator: " ") }
    }

    /// The size of each group.
    package var nodeCount = 3
    package var shardCount = 1
    package var hasArchive = false
    package var steps: [Step] = []
    /// The catalog plays the steps `drill`. A plan without one has no such steps.
    package var drills: (any DrillCatalog)?

    package init() {}

    package var description: String {
        let lines = steps.map { "\($0.number) \($0.milliseconds) \($0.words.joined(separator: " "))" }
        return (["nodes \(nodeCount) shards \(shardCount) archive \(hasArchive)"] + lines).joined(separator: "\n")
    }

    func count(of action: String) -> Int { steps.count { $0.words[0] == action } }

    func has(_ words: String...) -> Bool { steps.contains { $0.words.contains(where: words.contains) } }

    func has(_ beginning: [String]) -> Bool { steps.contains { $0.words.starts(with: beginning) } }

    /// In the order of their first steps.
    var casts: [Cast] {
        var seen: Set<Cast> = []
        return steps.filter { $0.action?.hasCast == true }.map(\.cast).filter { seen.insert($0).inserted }
    }

    /// The plan without the steps of other casts.
    func part(of cast: Cast) -> Plan {
        var part = self
        part.steps.removeAll { $0.action?.hasCast == true && $0.cast != cast }
        return part
    }

    /// The first step of each cast that has this action.
    func firstSteps(of action: String) -> [Step] {
        var seen: Set<Cast> = []
        return steps.filter { $0.words[0] == action && seen.insert($0.cast).inserted }
    }

    var usesNexus: Bool { has("operation", "startOperation") }
    package var hasGroups: Bool { shardCount > 1 || count(of: "split") > 0 }
}
