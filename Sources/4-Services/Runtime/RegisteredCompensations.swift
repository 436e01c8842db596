import RaftoralBase
import RaftoralModel

/// A compensation that is registered by itself. It has no id, but a loop may visit its items in another order after a restart. So it
/// takes the id of the call next to it in its task, which is only a way to recognize it. Used on the loop, once it is registered.
final class RegisteredCompensation: @unchecked Sendable {
    let name: String
    let body: @Sendable (StepToken) async throws -> Void
    var formerNames: [String] = []
    /// The calls of its saga before and after it.
    var before: Call?
    var after: Call?
    /// Its `placeInBranch`.
    var place: String?
    /// Each saga around it may have it, and the first one that fails runs it.
    var isTaken = false
    private(set) var id: String?

    init(_ name: String, _ body: @escaping @Sendable (StepToken) async throws -> Void) {
        self.name = name
        self.body = body
    }

    /// Gives them their ids. Returns a name whose compensations may now be taken for each other.
    static func identify(_ all: [RegisteredCompensation], in saga: WorkflowSaga, _ calls: RunCalls) -> String? {
        var ambiguous: [String] = []
        for (name, namesakes) in Dictionary(grouping: all, by: \.name) {
            for compensation in namesakes { compensation.id = compensation.place }
            if saga.subjects.count <= 1 {
                // The saga as a whole may be one item of a loop.
                for compensation in namesakes { compensation.id = compensation.before?.subject ?? compensation.place }
            } else if namesakes.count > 1 {
                let ids = ids(of: namesakes.map(\.before)) ?? ids(of: namesakes.map(\.after)) ?? []
                for (compensation, id) in zip(namesakes, ids) { compensation.id = id }
                let isPlaced = namesakes.allSatisfy {
                    $0.before != nil && $0.before?.subject == nil && $0.after?.subject == nil
                }
                guard calls.isReordered, !isPlaced else { continue }
                let hasOthers =
                    calls.gate?.calls.hasCompensation(named: name, besides: Set(ids.map(Call.stored))) == true
                if ids.isEmpty || hasOthers { ambiguous.append(name) }
            }
        }
        return ambiguous.min()
    }

    /// Nil unless all are calls of one name with different subjects, or children.
    private static func ids(of neighbours: [Call?]) -> [String]? {
        let ids = neighbours.compactMap { $0?.subject }
        let names = Set(neighbours.map { $0?.series })
        return Set(ids).count == neighbours.count && names.count == 1 ? ids : nil
    }
}

extension RunExecution {
    /// Tasks that await actors may register their compensations in another order after a restart, so these need ids. Nil: the task is
    /// the root, or the run has no marks.
    var placeInBranch: String? {
        guard run.format.namesCalls, let branch = branches.current, branch !== branches.root else { return nil }
        return branch.anchor.position.map { "after \($0)" } ?? "task \(branch.anchor.stored(at: 0))"
    }
}
