import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// Lists of runs and of workers. It changes the registry of search attributes, which the engine stores with each namespace.
package final class Visibility: Feature {
    /// Registered search attributes of one namespace.
    private static let searchAttributeCountMax = 1_000

    package static var tables: Tables { AttributeIndex.tables }
    package static var runIndex: (any RunIndex.Type)? { AttributeIndex.self }

    package init(_ stored: StoredState?, in engine: ExecutionMachine) {}

    package static func migrate(_ database: StateDatabase, indexes _: [any RunIndex.Type], report: (String) -> Void)
        throws(StorageError)
    {
        try FailureIndex.completeIfStale(database, report: report)
    }

    package func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        batch.execute(FailureIndex.confirmation)
    }

    package static func start(in workflows: Workflows, _ router: Router) {
        VisibilityCalls(workflows: workflows).register(on: router)
    }

    package func apply(
        _ command: ExecutionCommand, at milliseconds: Int64, in engine: ExecutionMachine
    ) throws(ExecutionRejection) -> ExecutionResult? {
        guard case .searchAttributes(let names) = command else { return nil }
        let known = engine.searchAttributes
        guard known.count + names.added.count <= Self.searchAttributeCountMax else {
            throw .exhausted("there are \(known.count) search attributes already")
        }
        let changed = names.added.filter { known[$0.key] ?? $0.value != $0.value }.keys.min()
        if engine.rules.checksSearchAttributes, let changed {
            throw .invalid(
                "search attribute \(changed) has the type \(known[changed]?.name ?? "Unspecified") already: "
                    + "choose another name, or remove it first")
        }
        engine.searchAttributes.merge(names.added) { $1 }
        for name in names.removed { engine.searchAttributes[name] = nil }
        return .done
    }
}
