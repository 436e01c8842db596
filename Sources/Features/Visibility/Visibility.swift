import RaftoralEngine
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Lists of runs and of workers. Its replicated state is the registry of search attributes, by which the engine checks runs.
package final class Visibility: Feature {
    /// Registered search attributes.
    private static let searchAttributeCountMax = 1_000

    package static let tables = Tables(
        creation:
            "CREATE TABLE IF NOT EXISTS search_attributes (name TEXT PRIMARY KEY, type INTEGER NOT NULL) WITHOUT ROWID;",
        removal: "DELETE FROM search_attributes;")

    private var hasChanged = false

    package init(_ stored: StoredState?, in engine: ExecutionMachine) throws {
        try stored?.database.each("SELECT name, type FROM search_attributes") { row in
            engine.searchAttributes[row.text(0)] = Temporal.IndexedValueType(rawValue: Int32(clamping: row.integer(1)))
        }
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
        hasChanged = true
        return .done
    }

    /// There are few attributes, and they rarely change.
    package func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        guard hasChanged || batch.replacesMachine else { return }
        hasChanged = false
        batch.execute("DELETE FROM search_attributes")
        for (name, type) in engine.searchAttributes.ordered(by: { $0.key < $1.key }) {
            batch.execute("INSERT INTO search_attributes VALUES (?, ?)", .text(name), .integer(Int64(type.rawValue)))
        }
    }

    /// The engine compares the registry.
    package func hasSameState(as other: any Component) -> Bool { true }
}
