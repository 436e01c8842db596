import ArgumentParser
import Glibc
import RaftoralBase
import RaftoralMessages
import RaftoralReactor
import RaftoralStorage

package struct BackupCommand: ClientCommand {
    package static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Write all workflows and variables of a running cluster to a file.",
        discussion: """
            The file has everything that the cluster had acknowledged before the command began. It comes from the first \
            node of --address that can make it. It is a SQLite database: sqlite3 FILE 'SELECT * FROM workflows' shows \
            Swift workflows. 'raftoral restore' makes a new cluster from it.
            """)
    @OptionGroup package var options: ClientOptions
    @Option(help: "The file to write, or - for standard output.", completion: .file()) var out: String
    @Flag(help: "Replace the file if it exists.") var force = false

    package init() {}

    package func run(_ client: ClusterClient) async throws(ClientFailure) {
        let writer = BackupWriter(client: client, out: out, force: force)
        if out == "-" { try await writer.stream() } else { try await writer.write() }
    }
}

/// Fetches a backup and writes it to a file or to standard output.
struct BackupWriter {
    let client: ClusterClient
    let out: String
    let force: Bool

    private var options: ClientOptions { client.options }

    func write() async throws(ClientFailure) {
        let disk = client.environment.disk
        if !force, (try? disk.open(out, .readOnly))?.close() != nil {
            throw ClientFailure("\(out) exists\n  • Choose another name, or replace it with --force.")
        }
        var addresses = options.address.addresses[...]
        while true {
            let download = try await begin(at: &addresses, acceptsHeadLast: true)
            do throws(ClientFailure) { try await save(download) } catch {
                await download.end()
                // A node may find damage in its store only while it sends the backup.
                guard error.code != nil, let next = addresses.first else { throw error }
                Console.error("the backup from \(download.address) has failed, trying \(next): \(error.text)")
                continue
            }
            await download.end()
            return Console.answer(options.output, view(download), "✓ \(out): \(summary(download))")
        }
    }

    private func save(_ download: BackupDownload) async throws(ClientFailure) {
        let progress = CopyProgress(at: download.address, environment: try await client.signedInEnvironment())
        defer { progress.stop() }
        let file = try await onDisk { [out, disk = client.environment.disk] () throws(StorageError) in
            try IncomingFile(out, disk: disk)
        }
        do throws(ClientFailure) {
            while let piece = try await download.next() {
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
        var addresses = options.address.addresses[...]
        let download = try await begin(at: &addresses, acceptsHeadLast: false)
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
        let json = options.output == .json ? try? EmbeddedJSON.text(of: view(download)) : nil
        Console.error(json ?? "✓ standard output: \(summary(download))")
    }

    private func summary(_ download: BackupDownload) -> String {
        "\(download.byteCount) bytes, everything up to entry \(download.begun.appliedIndex) of group 1, "
            + "from node \(download.begun.nodeID) at \(download.address)"
    }

    private func view(_ download: BackupDownload) -> BackupView {
        BackupView(
            file: out, byteCount: download.byteCount, appliedIndex: download.begun.appliedIndex.rawValue,
            nodeID: download.begun.nodeID.rawValue)
    }

    private struct BackupView: Encodable {
        var file: String
        var byteCount: UInt64
        var appliedIndex: UInt64
        var nodeID: UInt64
    }

    /// From the first node that makes one. It has all the time that it needs.
    private func begin(at addresses: inout ArraySlice<HostPort>, acceptsHeadLast: Bool) async throws(ClientFailure)
        -> BackupDownload
    {
        var last: ClientFailure?
        while let address = addresses.popFirst() {
            let progress = CopyProgress(at: address, environment: client.environment)
            defer { progress.stop() }
            do throws(ClientFailure) {
                let begun = try await client.call(
                    BeginBackupRequest(acceptsHeadLast: acceptsHeadLast), at: address, timeout: 86_400)
                return BackupDownload(begun, from: address, client: client)
            } catch {
                last = error
            }
        }
        throw last ?? ClientFailure("no address is given")
    }

    /// The loop receives the next pieces meanwhile.
    private func onDisk<Value: Sendable>(_ body: @escaping @Sendable () throws(StorageError) -> Value)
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
