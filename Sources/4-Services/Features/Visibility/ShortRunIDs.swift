import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralWorkflows

// A short run id, such as `1-49`, stands for the UUID of that run. Only its state has the group in which the run began.
extension RunSearch {
    func resolvingShortIDs(in condition: Condition) throws(StorageError) -> Condition {
        switch condition {
        case .all(let parts):
            return .all(try parts.map { part throws(StorageError) in try resolvingShortIDs(in: part) })
        case .any(let parts):
            return .any(try parts.map { part throws(StorageError) in try resolvingShortIDs(in: part) })
        case .term(let term):
            guard case .column(let column, .oneOf(let values)) = term.subject,
                [.runID, .parentRunID, .rootRunID].contains(column)
            else { return condition }
            let uuids = try values.map { value throws(StorageError) in try uuid(for: value) }
            return .term(Term(subject: .column(column, .oneOf(uuids)), isNegated: term.isNegated))
        }
    }

    /// Only one shard knows the run, so the others would miss its relatives.
    func problem(withShortIDsIn condition: Condition) -> FilterProblem? {
        for term in condition.terms where !scope.range.isWhole {
            guard case .column(let column, .oneOf(let values)) = term.subject,
                [.parentRunID, .rootRunID].contains(column)
            else { continue }
            for case .text(let text) in values where RunID(text) != nil {
                return .invalid(
                    "in a spread namespace, \(column.rawValue) takes the UUID of a run: 'raftoral workflow describe ID --run \(text)' has it"
                )
            }
        }
        return nil
    }

    private func uuid(for value: StateValue) throws(StorageError) -> StateValue {
        guard case .text(let text) = value, let id = RunID(text),
            case .success(let run)? = try RunReader(database, group: scope.group).runWithoutEvents(id.index),
            run.id == id
        else { return value }
        return .text(run.state.runID)
    }
}
