import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralStorage
import RaftoralTransport

/// Fetches and checks the pieces of a backup that a node has begun, over one connection.
final class BackupDownload {
    let begun: BeginBackupResponse
    /// Nil: the whole cluster.
    let group: GroupID?
    let route: NodeRoute
    private(set) var byteCount: UInt64 = 0
    private let client: ClusterClient
    private var connection: (node: NodeClient, pieces: ReadAhead<ReadBackupResponse>, credentials: [String])?
    private var checksum: UInt32 = 0
    private var isComplete = false
    private var shownTenth: UInt64?

    init(_ begun: BeginBackupResponse, of group: GroupID?, by route: NodeRoute, client: ClusterClient) {
        (self.begun, self.group, self.route, self.client) = (begun, group, route, client)
    }

    /// Returns nil after the last piece. A stream cannot be taken back, so a wrong backup never yields its last piece.
    func next() async throws(ClientFailure) -> ReadBackupResponse? {
        if isComplete { return nil }
        let piece = try await read()
        guard !piece.data.isEmpty, StateFiles.checksumOf(piece.data) == piece.checksum else {
            throw ClientFailure("a piece of the backup arrived damaged: try again")
        }
        byteCount += UInt64(piece.data.count)
        checksum = StateFiles.checksumOf(
            piece.head, continuing: StateFiles.checksumOf(piece.data, continuing: checksum))
        isComplete = begun.sendsHeadLast ? !piece.head.isEmpty : byteCount >= begun.byteCount
        let expected = begun.sendsHeadLast ? (byteCount, piece.totalChecksum) : (begun.byteCount, begun.checksum)
        guard !isComplete || (byteCount, checksum) == expected else {
            throw ClientFailure("the downloaded backup does not match the one that the node made: try again")
        }
        if !isComplete { showProgress() }
        return piece
    }

    /// Lets the node begin another backup.
    func end() async {
        connection.take()?.node.close()
        _ = try? await client.call(
            EndBackupRequest(backupID: begun.backupID), by: route, timeout: client.options.timeout)
    }

    /// Without the final size, `CopyProgress` shows how far the node is.
    private func showProgress() {
        let percent = byteCount * 100 / max(1, begun.byteCount)
        guard !begun.sendsHeadLast, percent / 10 != shownTenth else { return }
        shownTenth = percent / 10
        Console.error("\(percent) % of \(begun.byteCount) bytes" + (group.map { " of group \($0)" } ?? ""))
    }

    /// After a broken connection it continues where the last piece ended.
    private func read() async throws(ClientFailure) -> ReadBackupResponse {
        var attempt = 0
        while true {
            let pieces = try await connect()
            switch await completed({ pieces.read(at: byteCount, completion: $0) }) {
            case .success(let piece): return piece
            case .failure(let status):
                let failure = ClientFailure(
                    status, at: [route.entry], method: ClusterServicePath.readBackup,
                    isCleartext: !client.options.security.isTLS)
                attempt += 1
                // A token may have expired since an early request, or the link has become too slow for so many of them.
                let wasTooEarly = status.code == .unauthenticated || status.code == .deadlineExceeded
                guard failure.mayPass && attempt < 10 || wasTooEarly && attempt == 1 else {
                    throw failure
                }
                connection.take()?.node.close()
                await client.pause(.milliseconds(500))
            }
        }
    }

    /// A long backup may outlast the token of a login. The renewed token needs a new connection.
    private func connect() async throws(ClientFailure) -> ReadAhead<ReadBackupResponse> {
        let environment = try await client.signedInEnvironment()
        let credentials = environment.credentials.map { $0.value }
        if let connection, connection.credentials == credentials { return connection.pieces }
        connection?.node.close()
        // The number of requested pieces already bounds what arrives, so flow control need not cost round trips.
        var limits = Limits().wire
        limits.streamWindowByteCount = Int32(limits.messageByteCountMax)
        limits.connectionWindowByteCount = Int32(limits.inboundByteCountPerConnectionMax)
        let node = NodeClient(
            environment: route.applied(to: environment), limits: limits, target: route.entry,
            random: SeededRandom(seed: environment.randomSeed))
        let (id, timeout) = (begun.backupID, Nanoseconds.seconds(client.options.timeout))
        let pieces = ReadAhead<ReadBackupResponse>(
            upTo: begun.sendsHeadLast ? .max : begun.byteCount, countMax: Int(begun.readCountMax),
            clock: environment.clock
        ) { offset, completion in
            node.call(
                ClusterServicePath.readBackup, ReadBackupRequest(backupID: id, offset: offset), ReadBackupResponse.self,
                timeout: timeout, completion: completion)
        }
        connection = (node, pieces, credentials)
        return pieces
    }
}
