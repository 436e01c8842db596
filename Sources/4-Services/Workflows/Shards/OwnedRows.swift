import RaftoralBase
import RaftoralEngine
import RaftoralStorage

/// Tells the rows of a shard from those of its strays, which the store has for a while after a halving.
package struct OwnedRows: Sendable {
    /// A condition for a row of `run_states`. It takes `values`.
    package static let ofState = "owns(?, workflow_id, ?, ?, ?)"
    /// A condition for a row of `run_tasks`. It takes `taskValues`, and reads no run unless there are strays.
    package static let ofTask =
        "(? OR (SELECT \(ofState) FROM run_states AS owner WHERE owner.run = run_tasks.run))"

    private let name: String
    private let range: HashRange
    package let hasObjects: Bool

    /// Without strays all rows pass, so read a store that has `changedIndex`.
    package init(_ namespace: Namespace?) {
        name = namespace?.name ?? ""
        hasObjects = namespace?.hasObjects ?? true
        range = namespace.flatMap { $0.hasStrays ? $0.range : nil } ?? .whole
    }

    package var hasStrays: Bool { !range.isWhole }
    package var values: [StateValue] {
        [.text(name), .number(range.first), .number(range.last), .integer(hasObjects ? 1 : 0)]
    }
    package var taskValues: [StateValue] { [.integer(hasStrays ? 0 : 1)] + values }

    package func contains(id: String) -> Bool { !hasStrays || range.contains(hash(of: id)) }
    package func hash(of id: String) -> UInt64 { StableHash.workflow(id, in: name, hasObjects: hasObjects) }
}
