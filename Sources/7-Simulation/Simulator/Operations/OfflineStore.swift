import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
import RaftoralNode
import RaftoralStorage
import RaftoralStorageTesting
import RaftoralWorkflows

/// The state store of the workflows, on a disk from which no node runs.
struct OfflineStore {
    let limits: Limits
    let group: GroupID
    private let disk: FaultDisk
    private let directory: String
    private let machines: StateMachines

    init(on disk: FaultDisk, limits: Limits) throws {
        let data = try DataDirectory.open(SimulatedMember.dataDirectory, disk: disk)
        defer { data.close() }
        group = data.identity?.groups.first { $0 != .membership } ?? .firstWorkflows
        (self.disk, self.limits, directory, machines) = (disk, limits, data.statePath, Node.machines(limits: limits))
    }

    static func exists(on disk: FaultDisk) -> Bool { (try? OfflineStore(on: disk, limits: Limits()).engine()) != nil }

    /// Gives `body` a machine with the state of the store, and the open store.
    func read<Output>(_ body: (EngineMachine, StoredState) throws -> Output) throws -> Output {
        guard let machine = machines.make(group) as? EngineMachine,
            let stored = try StateStore.read(group, directory: directory, schema: machines.schema, disk: disk)
        else { throw ImpossibleContent("\(directory) has no state of workflows") }
        defer { stored.database.close() }
        machine.take(try machine.preparation(stored))
        return try body(machine, stored)
    }

    func engine() throws -> ExecutionMachine { try read { machine, _ in machine.engine } }

    /// Returns what `raftoral cluster verify` compares.
    func checksums() throws -> GetChecksumsResponse {
        func compute(_ machine: EngineMachine, _ stored: StoredState) throws -> GetChecksumsResponse {
            let query = machine.checksums(after: 0)
            return try query(stored.database)
        }
        return try read(compute)
    }

    func write(_ batch: StateBatch) throws {
        let store = try StateStore(
            group, directory: directory, schema: machines.schema, disk: disk, work: ManualWork())
        defer { store.close() }
        try store.begin(with: batch)
    }

    func execute(_ sql: String) throws {
        try read { _, stored in
            try stored.database.run(sql)
            try stored.database.checkpoint()
        }
    }
}
