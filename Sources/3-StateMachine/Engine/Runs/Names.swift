import RaftoralTemporalMessages

/// A message that names a run by two fields of its own.
package protocol RunNaming {
    var workflowID: String { get }
    var runID: String { get }
}

extension RunNaming {
    package var execution: Temporal.WorkflowExecution { .init(workflowID: workflowID, runID: runID) }
}

// An absent queue or type has the empty name, as in protobuf.
extension Temporal.TaskQueue? { @inlinable package var name: String { self?.name ?? "" } }
extension Temporal.WorkflowType? { @inlinable package var name: String { self?.name ?? "" } }
extension Temporal.ActivityType? { @inlinable package var name: String { self?.name ?? "" } }

extension Temporal.TaskQueue {
    package static func normal(_ name: String) -> Self { Self(name: name, kind: .normal) }
}

extension String {
    /// Whether this request id is that of the earlier request. A request without an id repeats none.
    func repeats(_ earlier: String) -> Bool { !isEmpty && isExactly(earlier) }
}
