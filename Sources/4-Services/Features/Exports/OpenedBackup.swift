import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// Reads the runs of a backup without a node, so nothing in it executes. All of it blocks.
package final class OpenedBackup {
    private let database: StateDatabase
    private let machine: EngineMachine

    /// Writes to the file through `disk`, and migrates that of an earlier release.
    package init(_ path: String, disk: any Disk, machines: StateMachines) throws {
        let (state, _) = try BackupFile.read(path, group: nil, schema: machines.schema, disk: disk)
        guard let machine = machines.make(try BackupFile.group(in: state.database)) as? EngineMachine else {
            invariantBroken("the machines are those of a node")
        }
        (database, self.machine) = (state.database, machine)
        machine.take(try machine.preparation(state))
    }

    deinit { database.close() }

    package func page(_ request: ExportRunsRequest) throws -> ExportRunsResponse {
        try ExportCalls.page(request, of: machine.engine, in: database)
    }
}
