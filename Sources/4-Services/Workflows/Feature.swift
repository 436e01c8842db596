import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralStorage

/// The calls and jobs of a part of the product. `Node.features` lists all of them.
package protocol FeatureCalls: SendableMetatype {
    /// Serves the feature's calls, and adds its jobs.
    static func start(in workflows: Workflows, _ router: Router)
}

/// A feature that also has commands or tables. An instance is its replicated state in one group. Only `init` has no default.
package protocol Feature: FeatureCalls, Component {
    static var tables: Tables { get }
    /// Keeps rows for each run in these tables.
    static var runIndex: (any RunIndex.Type)? { get }
    /// Completes and converts the rows that an older program has written. Called whenever a store is opened.
    static func migrate(_ database: StateDatabase, indexes: [any RunIndex.Type], report: (String) -> Void)
        throws(StorageError)
    /// Runs on any thread, after the engine has been loaded. `stored` is nil for a group without state.
    init(_ stored: StoredState?, in engine: ExecutionMachine) throws
    /// Adds the rows that have changed since the last batch; all rows if the batch replaces the machine.
    func fill(_ batch: inout StateBatch, from engine: ExecutionMachine)
}

extension Feature {
    package static var tables: Tables { Tables(creation: "", removal: "") }
    package static var runIndex: (any RunIndex.Type)? { nil }
    package static func migrate(_: StateDatabase, indexes _: [any RunIndex.Type], report _: (String) -> Void)
        throws(StorageError)
    {}
    package func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {}
    package func apply(_: ExecutionCommand, at _: Int64, in _: ExecutionMachine) throws(ExecutionRejection)
        -> ExecutionResult?
    { nil }
    package func hasSameState(as other: any Component) -> Bool { true }
    package func inconsistency(in engine: ExecutionMachine) -> String? { nil }
}

/// Task queues that a feature keeps in the leader's memory. The calls about workers and queues cover them, too.
package protocol FeatureQueues: AnyObject {
    func workers(of key: TaskQueueKey) -> TaskQueue?
    func countTasks(of key: TaskQueueKey, into backlog: inout Backlog)
    func endPolls(of workerKey: String, identity: String, in key: TaskQueueKey)
}

extension ExecutionMachine {
    /// The state of a feature. A snapshot replaces it, so look it up for each use.
    package subscript<State: Feature>(_ type: State.Type) -> State? {
        for component in components where Swift.type(of: component) == type {
            return unsafeDowncast(component, to: type)
        }
        return nil
    }
}
