import Glibc
import RaftoralArguments
import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages
import RaftoralReactor
import RaftoralStorage

package struct BackupCommand: ClientCommand {
    package static let info = CommandInfo(
        name: "backup", summary: "Write all workflows and variables of a running cluster to a file.",
        details: """
            The file has everything that the cluster had acknowledged before the command began. It comes from the first \
            node of --address that can make it. It is a SQLite database: sqlite3 FILE 'SELECT * FROM workflows' shows \
            Swift workflows. 'raftoral restore' makes a new cluster from it. With several workflow groups the backup is a folder \
            with one such file for each group, all from the same point in time. \(BackupWriter.largeValues)
            """)
    @Include package var options: ClientOptions
    @Option(help: "The file or folder to write, or - for standard output.", completion: .file) var out: String
    @Flag(help: "Replace the file if it exists.") var force = false
    @Option(help: Help("Only this workflow group, as a file. Default: all groups.", valueName: "id"))
    var onlyGroup: UInt64?

    package init() {}

    package func run(_ client: ClusterClient) async throws(ClientFailure) {
        let writer = BackupWriter(client: client, out: out, force: force, group: onlyGroup.map { GroupID($0) })
        if out == "-" { try await writer.stream() } else { try await writer.write() }
    }
}

/// Fetches a backup and writes it to a file or to standard output.
struct BackupWriter {
    /// The nodes have only references to them.
    static let largeValues =
        "Large values that your apps keep in a folder or a bucket are outside the backup: save that store, too."

    let client: ClusterClient
    let out: String
    let force: Bool
    /// Nil: the whole cluster.
    var group: GroupID?

    private var options: ClientOptions { client.options }

    func write() async throws(ClientFailure) {
        if !force, access(out, F_OK) == 0 {
            throw ClientFailure("\(out) exists\n  • Choose another name, or replace it with --force.")
        }
        // A cluster that has shrunk to one group keeps replacing its former backup.
        if group == nil, BackupManifest.exists(in: out, disk: client.environment.disk) {
            return try await GroupBackups(self).write()
        }
        if try await !withNodes(write(from:)) { try await GroupBackups(self).write() }
    }

    /// Gives `body` the nodes that have all of the backup. Returns false if it needs several groups.
    private func withNodes(_ body: ([NodeRoute]) async throws(ClientFailure) -> Void) async throws(ClientFailure)
        -> Bool
    {
        if group == nil {
            do throws(ClientFailure) {
                try await body(options.address.addresses.map { NodeRoute($0) })
                return true
            } catch {
                guard error.code == .failedPrecondition else { throw error }
            }
        }
        let state = try await membership()
        guard group != nil || state.workflowGroups.count == 1 else { return false }
        try await body(try await routes(to: group ?? .firstWorkflows, in: state))
        return true
    }

    func membership() async throws(ClientFailure) -> MembershipState {
        let plan = try await client.call(PlanBackupRequest())
        do { return try MembershipState(decoding: plan.membership) } catch {
            throw ClientFailure(
                "the membership cannot be read: \(error)\n  • Use the program of the cluster's release.")
        }
    }

    /// Those of --address come first.
    func routes(to group: GroupID, in state: MembershipState) async throws(ClientFailure) -> [NodeRoute] {
        guard state.workflowGroups.contains(group) else {
            throw ClientFailure("there is no workflow group \(group)\n  • 'raftoral group list' lists them.", .notFound)
        }
        var all: [NodeRoute] = []
        for member in state.members(of: group) {
            if let route = await firstOpen(of: client.routes(to: member.nodeID, at: member.address)) {
                all.append(route)
            }
        }
        let given = options.address.addresses.map { NodeRoute($0) }
        guard !all.isEmpty else {
            throw ClientFailure(
                "group \(group) awaits its first node\n  • Restore or recover it first, or save another group with --only-group.",
                .unavailable)
        }
        return given.filter { all.contains($0) } + all.filter { !given.contains($0) }
    }

    /// The first route on which a node responds, or else the first of all. A role for backups may not ask for the status.
    private func firstOpen(of routes: [NodeRoute]) async -> NodeRoute? {
        for route in routes where routes.count > 1 {
            do throws(ClientFailure) {
                _ = try await client.call(GetBackupProgressRequest(), by: route, timeout: client.probeTimeout)
                return route
            } catch {
                if error.exit != .unavailable { return route }
            }
        }
        return routes.first
    }

    private func write(from nodes: [NodeRoute]) async throws(ClientFailure) {
        var routes = nodes[...]
        while true {
            let download = try await begin(by: &routes, acceptsHeadLast: true)
            do throws(ClientFailure) { try await save(download, to: out) } catch {
                await download.end()
                // A node may find damage in its store only while it sends the backup.
                guard error.code != nil, let next = routes.first else { throw error }
                Console.error("the backup from \(download.route) has failed, trying \(next): \(error.text)")
                continue
            }
            await download.end()
            Console.answer(options.output, view(download, file: out), "✓ \(out): \(summary(download))")
            if options.output != .json { Console.out("  \(Self.largeValues)") }
            return
        }
    }

    func save(_ download: BackupDownload, to path: String, unless obstacle: () -> ClientFailure? = { nil })
        async throws(ClientFailure)
    {
        let progress = CopyProgress(
            by: download.route, of: download.group, environment: try await client.signedInEnvironment())
        defer { progress.stop() }
        let file = try await onDisk { [disk = client.environment.disk] () throws(StorageError) in
            try IncomingFile(path, disk: disk)
        }
        do throws(ClientFailure) {
            while let piece = try await download.next() {
                if let failure = obstacle() { throw failure }
                try await onDisk { () throws(StorageError) in
                    try file.append(piece.data)
                    try file.overwrite(piece.head, at: 0)
                }
            }
            try await onDisk { () throws(StorageError) in try file.finish() }
        } catch {
            file.abandon()
            throw error
        }
    }

    /// Standard output gets the backup and nothing else.
    func stream() async throws(ClientFailure) {
        guard isatty(STDOUT_FILENO) == 0 else {
            throw ClientFailure(
                "a backup is binary, and standard output is a terminal\n  • Pipe it into a program, or give --out FILE."
            )
        }
        guard try await withNodes(stream(from:)) else {
            throw ClientFailure(
                "the backup of several groups is a folder\n  • Give --out FOLDER, or stream one group with --only-group."
            )
        }
    }

    private func stream(from nodes: [NodeRoute]) async throws(ClientFailure) {
        var routes = nodes[...]
        let download = try await begin(by: &routes, acceptsHeadLast: false)
        while let piece = try await download.next() {
            // The loop keeps the connection alive while a slow reader blocks the write.
            let code = await client.environment.work.run {
                LineWriter.write(piece.data, to: STDOUT_FILENO) ? nil : errno
            }
            guard let code else { continue }
            await download.end()
            throw ClientFailure(
                "\(DiskError(errno: code, "write to", "standard output"))\n  • The backup is incomplete: discard it.")
        }
        await download.end()
        let json = options.output == .json ? try? EmbeddedJSON.text(of: view(download, file: out)) : nil
        Console.error(json ?? "✓ standard output: \(summary(download))")
        if json == nil { Console.error("  \(Self.largeValues)") }
    }

    func summary(_ download: BackupDownload) -> String {
        "\(download.byteCount) bytes, everything up to entry \(download.begun.appliedIndex) "
            + "of group \(download.group ?? .firstWorkflows), from node \(download.begun.nodeID) "
            + "\(download.route.member == nil ? "at" : "through") \(download.route.entry)"
    }

    func view(_ download: BackupDownload, file: String) -> BackupView {
        BackupView(
            file: file, byteCount: download.byteCount, appliedIndex: download.begun.appliedIndex.rawValue,
            nodeID: download.begun.nodeID.rawValue, group: download.group?.rawValue)
    }

    struct BackupView: Encodable {
        var file: String
        var byteCount: UInt64
        var appliedIndex: UInt64
        var nodeID: UInt64
        var group: UInt64?
        var note = BackupWriter.largeValues
    }

    /// From the first node that makes one. It has all the time that it needs.
    private func begin(by routes: inout ArraySlice<NodeRoute>, acceptsHeadLast: Bool) async throws(ClientFailure)
        -> BackupDownload
    {
        var last: ClientFailure?
        while let route = routes.popFirst() {
            do throws(ClientFailure) {
                return try await begin(
                    BeginBackupRequest(acceptsHeadLast: acceptsHeadLast, groupID: group ?? 0), by: route)
            } catch {
                if error.code == .failedPrecondition { throw error }
                last = error
            }
        }
        throw last ?? ClientFailure("no address is given: set --address HOST:PORT")
    }

    func begin(_ request: BeginBackupRequest, by route: NodeRoute) async throws(ClientFailure) -> BackupDownload {
        let group = request.groupID == 0 ? nil : request.groupID
        let progress = CopyProgress(by: route, of: group, environment: client.environment)
        defer { progress.stop() }
        let begun = try await client.call(request, by: route, timeout: 86_400)
        return BackupDownload(begun, of: group, by: route, client: client)
    }

    /// The loop receives the next pieces meanwhile.
    func onDisk<Value: Sendable>(_ body: @escaping @Sendable () throws(StorageError) -> Value)
        async throws(ClientFailure) -> Value
    {
        do throws(StorageError) { return try await client.environment.work.run(body) } catch {
            switch error {
            case .disk(let error), .noSpace(let error): throw ClientFailure("\(error)")
            default: throw ClientFailure("\(error)")
            }
        }
    }
}
