import RaftoralEngineMessages

/// What a run is the run of. All kinds share the cache, the store, deadlines and retention. Stored: the numbers must not change.
public enum RunKind: UInt32, CaseIterable, Sendable {
    case workflow
    /// An activity without a workflow.
    case activity
    /// A Nexus operation without a workflow.
    case operation
    /// The state of an object.
    case object

    /// For messages.
    package var noun: String {
        switch self {
        case .workflow: "workflow"
        case .activity: "activity"
        case .operation: "operation"
        case .object: "object"
        }
    }

    package func section(of namespace: Namespace.Number) -> RunSection { rawValue << RunSection.kindShift | namespace }

    /// The sections whose runs begin, end and expire.
    package static func retainedSections(of namespace: Namespace.Number) -> [RunSection] {
        sections(of: namespace).filter { $0.kind != .object }
    }

    package static func sections(of namespace: Namespace.Number) -> [RunSection] {
        allCases.map { $0.section(of: namespace) }
    }
}

/// The runs of one kind in one namespace, which have ids, lists and counts of their own. It is the number of the namespace with the
/// kind in its highest bits, so the section of the workflows is that number itself.
package typealias RunSection = UInt32

extension RunSection {
    fileprivate static let kindShift: UInt32 = 30
    package static let highestNamespace: Namespace.Number = 1 << kindShift - 1

    package var namespace: Namespace.Number { self & Self.highestNamespace }
    package var kind: RunKind { RunKind(rawValue: self >> Self.kindShift) ?? .workflow }
}

extension ExecutionState {
    package var kind: RunKind {
        switch standalone {
        case nil: .workflow
        case .activity: .activity
        case .operation: .operation
        case .object: .object
        }
    }

    package var section: RunSection { kind.section(of: namespace) }
}

extension ExecutionMachine {
    /// The newest run of the id, when no run id is given.
    func lookUp(_ kind: RunKind, id: String, runID: String = "") -> Execution? {
        let section = kind.section(of: scope.number)
        return lookUp(RunName(workflowID: id, runID: runID, in: section)).flatMap {
            isRun($0, of: id, in: section) ? $0 : nil
        }
    }

    func find(_ kind: RunKind, id: String, runID: String) throws(ExecutionRejection) -> Execution {
        guard let run = lookUp(kind, id: id, runID: runID) else { throw .unknown(kind, id: id) }
        return run
    }
}

extension ExecutionRejection {
    package static func unknown(_ kind: RunKind, id: String) -> Self {
        .notFound("\(kind.noun) not found for ID: \(id)")
    }
}
