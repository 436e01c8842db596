import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// The tables and calls of worker deployments. The engine has their state, because it decides which worker may take a task.
package final class WorkerDeployments: Feature {
    package static var tables: Tables {
        Tables(
            creation: """
                CREATE TABLE IF NOT EXISTS deployments (
                    namespace INTEGER, name TEXT, record BLOB NOT NULL, PRIMARY KEY (namespace, name));
                CREATE TABLE IF NOT EXISTS version_counts (
                    namespace INTEGER, version TEXT, pinned INTEGER, count INTEGER NOT NULL,
                    PRIMARY KEY (namespace, version, pinned)) WITHOUT ROWID;
                """, removal: "DELETE FROM deployments; DELETE FROM version_counts;")
    }

    package init(_ stored: StoredState?, in engine: ExecutionMachine) throws {
        try stored?.database.each("SELECT record FROM deployments") { row in
            let record = try DeploymentRecord(stored: row.bytes(0))
            engine.namespaces[held: record.namespace]?.restore(record)
        }
        try stored?.database.each("SELECT namespace, version, count, pinned FROM version_counts") { row in
            engine.namespaces[held: Namespace.Number(clamping: row.integer(0))]?
                .restore(
                    runCount: Int(Int32(clamping: row.integer(2))),
                    of: VersionUse(WorkerVersion(row.text(1)), isPinned: row.integer(3) == 1))
        }
    }

    package static func start(in workflows: Workflows, _ router: Router) {
        DeploymentCalls(workflows: workflows).register(on: router)
        workflows.joinVersion = { [unowned workflows] in workflows.join($0, $1, $2, in: $3, then: $4) }
    }

    package func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        var changes = engine.deploymentChanges
        engine.deploymentChanges = DeploymentChanges()
        for namespace in batch.replacesMachine ? engine.namespaces.held : [] {
            guard let deployments = namespace.deployments else { continue }
            changes.records[namespace.number] = Set(deployments.all.map { UTF8Key($0.name) })
            changes.counts[namespace.number] = Set(deployments.runCounts.keys)
        }
        for number in changes.deletedNamespaces {
            batch.execute("DELETE FROM deployments WHERE namespace = ?", .int(number))
            batch.execute("DELETE FROM version_counts WHERE namespace = ?", .int(number))
        }
        for (number, names) in changes.records.ordered(by: { $0.key < $1.key }) {
            for name in names.ordered() {
                let key: [StateValue] = [.int(number), .text(name.text)]
                if let record = engine.namespaces[held: number]?.deployments?[name.text] {
                    batch.execute(
                        "INSERT OR REPLACE INTO deployments VALUES (?, ?, ?)", key + [.bytes(record.encoded())])
                } else {
                    batch.execute("DELETE FROM deployments WHERE namespace = ? AND name = ?", key)
                }
            }
        }
        for (number, uses) in changes.counts.ordered(by: { $0.key < $1.key }) {
            for use in uses.ordered() {
                let key: [StateValue] = [.int(number), .text(use.version.text), .integer(use.isPinned ? 1 : 0)]
                if let count = engine.namespaces[held: number]?.deployments?.runCounts[use] {
                    batch.execute("INSERT OR REPLACE INTO version_counts VALUES (?, ?, ?, ?)", key + [.int(count)])
                } else {
                    batch.execute("DELETE FROM version_counts WHERE namespace = ? AND version = ? AND pinned = ?", key)
                }
            }
        }
    }
}
