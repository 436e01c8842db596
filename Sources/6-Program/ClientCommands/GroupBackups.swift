import Glibc
import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages
import RaftoralStorage

/// Writes a folder with the backups of all groups at one time of the cluster. `BackupCut` says why that state is
/// consistent.
final class GroupBackups {
    /// How often a backup of several groups begins again, because a node has failed or has missed the time, or a group was added.
    private static let backupAttemptCountMax = 6
    /// The time that all nodes get to hear of a backup before its moment. It doubles with each attempt.
    private static let firstLeadMilliseconds: Int64 = 250

    private final class Part {
        let group: GroupID
        let route: NodeRoute
        /// The group's time, less this process's monotonic clock.
        let offsetMilliseconds: Int64
        var download: BackupDownload?

        init(group: GroupID, route: NodeRoute, offsetMilliseconds: Int64) {
            (self.group, self.route, self.offsetMilliseconds) = (group, route, offsetMilliseconds)
        }
    }

    private struct View: Encodable {
        var folder: String
        var byteCount: UInt64
        var milliseconds: Int64
        var groups: [BackupWriter.BackupView]
    }

    private let writer: BackupWriter
    private var failedNodes: Set<NodeRoute> = []
    /// The first one of the present attempt. It ends the other downloads.
    private var failure: ClientFailure?

    init(_ writer: BackupWriter) { self.writer = writer }

    private var client: ClusterClient { writer.client }
    private var folder: String { writer.out }
    private var nowMilliseconds: Int64 { Int64(client.environment.clock.now / 1_000_000) }

    func write() async throws(ClientFailure) {
        let (disk, isNew) = (client.environment.disk, access(folder, F_OK) != 0)
        guard isNew || (try? disk.list(folder)) != nil else {
            throw ClientFailure(
                "\(folder) is a file, and the backup of several groups is a folder\n  • Choose another name, or move the file."
            )
        }
        try await writer.onDisk { [folder] () throws(StorageError) in try BackupManifest.prepare(folder, disk: disk) }
        // This fails unless the folder is empty.
        defer { if isNew { rmdir(folder) } }
        for attempt in 1...Self.backupAttemptCountMax {
            let membership = try await writer.membership()
            var parts: [Part] = []
            for group in membership.workflowGroups { parts.append(try await choosePart(of: group, in: membership)) }
            let latest = parts.map(\.offsetMilliseconds).max() ?? 0
            let time = latest &+ nowMilliseconds &+ Self.firstLeadMilliseconds << (attempt - 1)
            let manifest = await fetch(
                parts, BackupManifest(clusterID: membership.clusterID, milliseconds: time, directory: []))
            guard let failure = failure.take() else { return try await complete(manifest, parts) }
            for part in parts { try? disk.remove(manifest.stagedPath(of: part.group, in: folder)) }
            guard failure.code != nil, failure.code != .outOfRange, attempt < Self.backupAttemptCountMax else {
                throw failure
            }
            Console.error("the backup begins again: \(failure.text.prefix { $0 != "\n" })")
        }
    }

    /// Prefers a node of --address, then a follower.
    private func choosePart(of group: GroupID, in membership: MembershipState) async throws(ClientFailure) -> Part {
        let all = try await writer.routes(to: group, in: membership)
        let untried = all.filter { !failedNodes.contains($0) }
        let deadline = client.environment.clock.now + .seconds(client.options.timeout)
        var last = ClientFailure("")
        repeat {
            var leader: Part?
            for route in untried + all.filter({ failedNodes.contains($0) })
            where leader == nil || untried.contains(route) {
                do throws(ClientFailure) {
                    let plan = try await client.call(
                        PlanBackupRequest(groupID: group), by: route, timeout: client.options.timeout)
                    let part = Part(
                        group: group, route: route, offsetMilliseconds: plan.milliseconds &- nowMilliseconds)
                    if !plan.isLeader || client.options.address.addresses.contains(where: { NodeRoute($0) == route }) {
                        return part
                    }
                    leader = part
                } catch {
                    last = error
                }
            }
            if let leader { return leader }
            // The nodes of a new group may still be changing to it.
            await client.pause(.milliseconds(200))
        } while last.exit == .unavailable && client.environment.clock.now < deadline
        last.text =
            "no node of group \(group) can make its backup: \(last.text)\n  • --only-group saves one of the other groups."
        throw last
    }

    /// All at once, because a node drops a backup that nobody reads.
    private func fetch(_ parts: [Part], _ planned: BackupManifest) async -> BackupManifest {
        let executor = client.environment.executor
        let tasks = parts.map { part in
            let bound = LoopBound((backups: self, part: part), to: executor)
            return executor.start { await bound.value.backups.fetch(part: bound.value.part, of: planned) }
        }
        while failure == nil, parts.contains(where: { $0.download == nil }) { await client.pause(.milliseconds(20)) }
        var manifest = planned
        do throws(ClientFailure) {
            if failure == nil { manifest.directory = try await membership(with: parts.map(\.group)).encoded() }
        } catch {
            failure = failure ?? error
        }
        for task in tasks { await task.value }
        manifest.parts = parts.map { .init(group: $0.group, index: $0.download?.begun.appliedIndex ?? 0) }
        return manifest
    }

    /// Read after all states are pinned, it has every node and every group that they know.
    private func membership(with groups: [GroupID]) async throws(ClientFailure) -> MembershipState {
        let membership = try await writer.membership()
        if membership.workflowGroups == groups { return membership }
        var failure = ClientFailure("a group was added to the cluster during the backup: try again", .unavailable)
        failure.code = .aborted
        throw failure
    }

    private func fetch(part: Part, of manifest: BackupManifest) async {
        let request = BeginBackupRequest(
            acceptsHeadLast: true, groupID: part.group, cutMilliseconds: manifest.milliseconds)
        do throws(ClientFailure) {
            let download = try await writer.begin(request, by: part.route)
            part.download = download
            try await writer.save(download, to: manifest.stagedPath(of: part.group, in: folder)) { self.failure }
        } catch {
            if failure == nil, error.code != .aborted { failedNodes.insert(part.route) }
            failure = failure ?? error
        }
        await part.download?.end()
    }

    private func complete(_ manifest: BackupManifest, _ parts: [Part]) async throws(ClientFailure) {
        try await writer.onDisk { [folder, disk = client.environment.disk] () throws(StorageError) in
            try manifest.complete(in: folder, disk: disk)
        }
        let downloads = parts.compactMap(\.download)
        let view = View(
            folder: folder, byteCount: downloads.reduce(0) { $0 + $1.byteCount }, milliseconds: manifest.milliseconds,
            groups: downloads.map {
                writer.view($0, file: BackupManifest.path(of: $0.group ?? .firstWorkflows, in: folder))
            })
        client.report(view, "✓ \(folder): \(view.byteCount) bytes, \(counted(parts.count, "group")) at one time")
        for download in downloads where client.options.output != .json { Console.out("  \(writer.summary(download))") }
        if client.options.output != .json { Console.out("  \(BackupWriter.largeValues)") }
    }
}
