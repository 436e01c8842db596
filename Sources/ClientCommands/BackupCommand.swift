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
        let (begun, address) = try await begin()
        let file = try onDisk { () throws(StorageError) in try IncomingFile(out, disk: disk) }
        do throws(ClientFailure) {
            try await fetch(begun, from: address) { piece throws(ClientFailure) in
                try onDisk { () throws(StorageError) in try file.append(piece) }
            }
            try onDisk { () throws(StorageError) in try file.finish() }
        } catch {
            file.abandon()
            throw error
        }
        await end(begun, at: address)
        Console.answer(options.output, view(begun), "✓ \(out): \(summary(begun, from: address))")
    }

    /// Standard output gets the backup and nothing else.
    func stream() async throws(ClientFailure) {
        guard isatty(STDOUT_FILENO) == 0 else {
            throw ClientFailure(
                "a backup is binary, and standard output is a terminal\n  • Pipe it into a program, or give --out FILE."
            )
        }
        let (begun, address) = try await begin()
        try await fetch(begun, from: address) { piece throws(ClientFailure) in
            // The loop keeps the connection alive while a slow reader blocks the write.
            let code = await client.environment.work.run { LineWriter.write(piece, to: STDOUT_FILENO) ? nil : errno }
            guard let code else { return }
            await end(begun, at: address)
            throw ClientFailure(
                "\(DiskError(errno: code, "write to", "standard output"))\n  • The backup is incomplete: discard it.")
        }
        await end(begun, at: address)
        let json = options.output == .json ? try? EmbeddedJSON.text(of: view(begun)) : nil
        Console.error(json ?? "✓ standard output: \(summary(begun, from: address))")
    }

    private func end(_ begun: BeginBackupResponse, at address: HostPort) async {
        _ = try? await client.call(EndBackupRequest(backupID: begun.backupID), at: address, timeout: options.timeout)
    }

    private func summary(_ begun: BeginBackupResponse, from address: HostPort) -> String {
        "\(begun.byteCount) bytes, everything up to entry \(begun.appliedIndex) of group 1, from node \(begun.nodeID) at \(address)"
    }

    private func view(_ begun: BeginBackupResponse) -> BackupView {
        BackupView(
            file: out, byteCount: begun.byteCount, appliedIndex: begun.appliedIndex.rawValue,
            nodeID: begun.nodeID.rawValue)
    }

    private struct BackupView: Encodable {
        var file: String
        var byteCount: UInt64
        var appliedIndex: UInt64
        var nodeID: UInt64
    }

    /// From the first node that makes one. It has all the time that it needs.
    private func begin() async throws(ClientFailure) -> (BeginBackupResponse, HostPort) {
        var last: ClientFailure?
        for address in options.address.addresses {
            let progress = CopyProgress(at: address, environment: client.environment)
            defer { progress.stop() }
            do throws(ClientFailure) {
                let begun = try await client.call(BeginBackupRequest(), at: address, timeout: 86_400)
                return (begun, address)
            } catch {
                last = error
            }
        }
        throw last ?? ClientFailure("no address is given")
    }

    private func fetch(
        _ begun: BeginBackupResponse, from address: HostPort, into append: ([UInt8]) async throws(ClientFailure) -> Void
    ) async throws(ClientFailure) {
        var told = -1
        var (byteCount, checksum): (UInt64, UInt32) = (0, 0)
        while byteCount < begun.byteCount {
            let request = ReadBackupRequest(backupID: begun.backupID, offset: byteCount)
            let piece = try await read(request, from: address)
            guard !piece.data.isEmpty, StateFiles.checksumOf(piece.data) == piece.checksum else {
                throw ClientFailure("a piece of the backup arrived damaged: try again")
            }
            byteCount += UInt64(piece.data.count)
            checksum = StateFiles.checksumOf(piece.data, continuing: checksum)
            // A stream cannot be taken back, so a wrong backup never gets its last piece.
            guard byteCount < begun.byteCount || (byteCount, checksum) == (begun.byteCount, begun.checksum) else {
                throw ClientFailure("the backup that arrived is not the one that was made: try again")
            }
            try await append(piece.data)
            let percent = Int(byteCount * 100 / max(1, begun.byteCount))
            guard percent / 10 > told, percent < 100 else { continue }
            told = percent / 10
            Console.error("\(percent) % of \(begun.byteCount) bytes")
        }
    }

    /// Again after a broken connection: a piece is read from where the last one ended.
    private func read(
        _ request: ReadBackupRequest, from address: HostPort
    ) async throws(ClientFailure) -> ReadBackupResponse {
        var attempt = 0
        while true {
            do throws(ClientFailure) {
                return try await client.call(request, at: address, timeout: options.timeout)
            } catch {
                attempt += 1
                guard error.mayPass, attempt < 10 else { throw error }
                await client.pause(.milliseconds(500))
            }
        }
    }

    private func onDisk<Value>(_ body: () throws(StorageError) -> Value) throws(ClientFailure) -> Value {
        do { return try body() } catch {
            switch error {
            case .disk(let error), .noSpace(let error): throw ClientFailure("\(error)")
            default: throw ClientFailure("\(error)")
            }
        }
    }
}
