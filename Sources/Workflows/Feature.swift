import RaftoralEngine
import RaftoralRouter
import RaftoralStorage

/// A part of the product with its own commands, tables, calls and jobs. An instance is the feature's replicated state in one group.
/// `Node.features` lists all of them.
package protocol Feature: Component, SendableMetatype {
    static var tables: Tables { get }
    /// Runs on any thread, after the engine has been loaded. `stored` is nil for a group without state.
    init(_ stored: StoredState?, in engine: ExecutionMachine) throws
    /// Adds the rows that have changed since the last batch; all rows if the batch replaces the machine.
    func fill(_ batch: inout StateBatch, from engine: ExecutionMachine)
    /// The next batch is not to wait for more changes.
    func wantsStoring(_ engine: ExecutionMachine) -> Bool
    /// Serves the feature's calls, and adds its jobs.
    static func start(in workflows: Workflows, _ router: Router)
}

extension Feature {
    package func wantsStoring(_ engine: ExecutionMachine) -> Bool { false }
}

extension ExecutionMachine {
    /// The state of a feature. A snapshot replaces it, so look it up for each use.
    package subscript<State: Feature>(_ type: State.Type) -> State? {
        components.lazy.compactMap { $0 as? State }.first
    }
}
