import RaftoralModel

/// What differs between Swift runs that began at different protocol levels. A run keeps the rules with which it began, also through a
/// reset. Each difference has a name in this folder, and no other place asks for a run's level.
struct RunFormat: Equatable, Sendable {
    /// Only the files of this folder use these.
    let isLevel10: Bool
    let isLevel11: Bool
    let isLevel12: Bool

    /// The format of a run that begins once all nodes have this release.
    static let newest = RunFormat(isLevel10: true, isLevel11: true, isLevel12: true)

    /// Calls have marks, by which a replay finds them, and keys follow names and ids. Before: both followed positions.
    var namesCalls: Bool { isLevel10 }
    /// A workflow that declares nothing is strict. Before: only one that declared it.
    var isStrictByDefault: Bool { isLevel11 }
    /// A run that is not strict differs only by its values and its repeated steps. Before: its sagas, cancelled steps and unfit
    /// results had lenient rules, too.
    var hasStrictRules: Bool { isLevel11 }
    /// No new owner repeats a single attempt, whatever its step has chosen. Before: only if it pauses.
    var guardsAllSingleAttempts: Bool { isLevel11 }
    /// The handler of each update may use a name once without an id. Before: the whole run could.
    var countsNamesPerUpdate: Bool { isLevel11 }
    /// A cancelled call cancels its child, continue-as-new waits for open steps and stalls within a saga, and a result that is too
    /// large stalls the run. Before: each of these left work behind. `SwiftPart.endsSafely` is the engine's half.
    var endsSafely: Bool { isLevel11 }
}

extension WorkflowRun {
    var format: RunFormat { RunFormat(isLevel10: namesCalls, isLevel11: followsContract, isLevel12: storesAttempts) }
}
