import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralTransport

/// The calls of `raftoral backup` and `raftoral cluster verify`.
struct NodeCopyDrill {
    let console: NodeConsole

    private var client: Exercise { console.client }

    func play() async throws {
        try await client.createNamespace()
        if client.cluster.groups == nil { try await verify() }
        // The status reports a backup once each group has one.
        let begin: Int64 = console.running.compactMap { $0.loop?.wallMilliseconds }.min() ?? 0
        for member in client.cluster.groups == nil ? [console.anyNode()] : console.running { try await backUp(member) }
        try await console.eventually {
            try console.equal("the report of the backup", await lastBackup() >= begin, true)
        }
        try await client.send(Temporal.DeleteNamespaceRequest(namespace: client.name))
    }

    private func verify() async throws {
        for id in ["a", "b", "c"] { try await client.send(client.startRequest(id)) }
        let before = try await checksums(after: 0)
        try console.equal("the verified runs", before.map(\.workflowID), ["a", "b", "c"])
        try await client.terminate("b")
        let after = try await checksums(after: before[0].index)
        try console.equal("the runs after the first", after.map(\.workflowID), ["b", "c"])
        try console.equal("the checksums of an untouched run", after[1], before[2])
        try client.require(
            after[0].state != before[1].state && after[0].history != before[1].history, "a checksum misses a change")
        try console.equal(
            "an unknown verification", await console.ask(GetChecksumsRequest(verifyID: 1)).appliedIndex, 0)
    }

    private func checksums(after index: LogIndex) async throws -> [RunChecksum] {
        let request = GetChecksumsRequest(
            verifyID: try await client.send(BeginVerifyRequest(afterIndex: index)).verifyID)
        var first: GetChecksumsResponse?
        for member in console.running {
            try await console.eventually {
                let found = try await console.ask(request, at: member)
                try console.equal("the presence of checksums", found.appliedIndex > 0, true)
                try console.equal("the absence of tables", found.tables.isEmpty, index > 0)
                first = first ?? found
                first?.nodeID = console.id(member)
                try console.equal("the checksums of \(member.host)", found, first)
            }
        }
        return first?.runs.filter { $0.namespaceName == client.name } ?? []
    }

    private func backUp(_ member: SimulatedMember) async throws {
        guard let group = member.workflowGroup else { return try client.report("\(member.host) has no group") }
        let (request, applied) = (BeginBackupRequest(groupID: group.id), group.appliedIndex)
        let plan = try await console.ask(PlanBackupRequest(groupID: group.id), at: member)
        try console.equal("the lead in the plan of a backup", plan.isLeader, group.role == .leader)
        try await console.refuse(BeginBackupRequest(groupID: 9), .unavailable, at: member)
        let backup = try await console.ask(request, at: member)
        try client.require(
            backup.appliedIndex >= applied && backup.nodeID == console.id(member), "the backup is \(backup)")
        try await console.ask(EndBackupRequest(backupID: backup.backupID + 1), at: member)
        try await console.refuse(ReadBackupRequest(backupID: backup.backupID + 1), .notFound, at: member)
        try await console.refuse(request, .resourceExhausted, at: member)
        try console.equal("the report of an unread backup", await lastBackup(), 0)
        var file: [UInt8] = []
        while file.count <= backup.byteCount {
            let piece = try await console.ask(
                ReadBackupRequest(backupID: backup.backupID, offset: UInt64(file.count)), at: member)
            try console.equal("the checksum of a piece", piece.checksum, StateFiles.checksumOf(piece.data))
            if piece.data.isEmpty { break }
            file += piece.data
        }
        try console.equal("the size of the backup", backup.byteCount, UInt64(file.count))
        try console.equal("its checksum", backup.checksum, StateFiles.checksumOf(file))
        for _ in 0..<2 { try await console.ask(EndBackupRequest(backupID: backup.backupID), at: member) }
        try await console.refuse(ReadBackupRequest(backupID: backup.backupID), .notFound, at: member)
    }

    private func lastBackup() async throws -> Int64 {
        try await console.ask(GetOverviewRequest()).cluster.backupMilliseconds
    }
}
