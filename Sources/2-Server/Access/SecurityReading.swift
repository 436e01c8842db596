import RaftoralBase
import RaftoralTransport

/// Reads all security files, and continues after a mistake. A start, a reload and `raftoral config check` share it.
package struct SecurityReading {
    /// The wrong lines of an access file that are reported.
    private static let wrongLineCountMax = 100

    /// A PEM file that cannot be read is empty here. The policy lacks wrong lines, and is nil if its file cannot be used.
    package private(set) var loaded = LoadedSecurity()
    /// The flags that lack another one, or have a wrong value.
    package private(set) var flagFailures: [SecurityFailure] = []
    package private(set) var fileFailures: [SecurityFailure] = []
    package private(set) var server = TLSCredentials()
    package private(set) var peers = TLSCredentials()
    private let disk: any Disk

    /// Blocks.
    package init(_ files: SecurityFiles, from disk: any Disk) {
        self.disk = disk
        checkFlags(of: files)
        server = credentials(.init(certificates: files.tlsCertificate, privateKey: files.tlsKey, trusted: files.tlsCA))
        peers = credentials(
            .init(certificates: files.peerCertificate, privateKey: files.peerKey, trusted: files.peerCA))
        if files.tlsCertificate != nil {
            loaded.tls = TLSSettings(server: server, clients: files.clientAuthentication, client: server)
        }
        if files.peerCertificate != nil {
            loaded.tls?.peers = peers
            loaded.rules.havePeersCertificates = true
        }
        do { if let path = files.clusterToken { try readTokens(path) } } catch { fileFailures.append(error) }
        do { if let path = files.access { try readPolicy(path, issuers: files.issuers.compactMap(\.issuer)) } } catch {
            fileFailures.append(error)
        }
        for settings in files.issuers {
            loaded.rules.issuers.append(TrustedIssuer(settings, from: disk, failures: &fileFailures))
        }
    }

    /// The names of the fixed tokens that have expired at this Unix time.
    package func expiredTokens(atMilliseconds now: Int64) -> [String] {
        (loaded.rules.policy?.rules ?? []).compactMap {
            if case .token(let name, _) = $0.subject, $0.expiryMilliseconds <= now { name } else { nil }
        }
    }

    private mutating func checkFlags(of files: SecurityFiles) {
        if let path = files.tlsCertificate {
            require(files.tlsKey != nil, "--tls-cert \(path) needs its --tls-key")
            require(
                files.clientAuthentication == .none || files.tlsCA != nil,
                "--tls-client-auth needs --tls-ca: clients are to be checked, but no CA is given")
        } else {
            require(
                files.tlsKey == nil && files.tlsCA == nil && files.clientAuthentication == .none,
                "--tls-key, --tls-ca and --tls-client-auth need --tls-cert")
        }
        if let path = files.peerCertificate {
            require(
                files.peerKey != nil && files.peerCA != nil,
                "--peer-tls-cert \(path) needs its --peer-tls-key and the --peer-tls-ca of all nodes")
            require(
                files.tlsCertificate != nil, "--peer-tls-cert needs --tls-cert: nodes and clients come to the same port"
            )
        } else {
            require(
                files.peerKey == nil && files.peerCA == nil, "--peer-tls-key and --peer-tls-ca need --peer-tls-cert")
        }
        if let path = files.access {
            require(
                files.clusterToken != nil || files.peerCertificate != nil,
                "--access-file \(path) needs --cluster-token-file or --peer-tls-cert, because without them "
                    + "no other node can prove that it is one, and none could join")
        }
        flagFailures += files.issuerFailures
    }

    private mutating func require(_ condition: Bool, _ advice: String) {
        if !condition { flagFailures.append(SecurityFailure(description: advice)) }
    }

    private mutating func credentials(_ paths: TLSCredentials.Files) -> TLSCredentials {
        var credentials = TLSCredentials(
            certificates: pem(paths.certificates), privateKey: pem(paths.privateKey), trusted: pem(paths.trusted))
        credentials.files = paths
        return credentials
    }

    private mutating func pem(_ path: String?) -> [UInt8] {
        guard let path else { return [] }
        do { return try SecurityFile.pem(SecurityFile.read(path, disk), of: path) } catch {
            fileFailures.append(error)
        }
        return []
    }

    private mutating func readTokens(_ path: String) throws(SecurityFailure) {
        let tokens = try SecurityFiles.tokens(in: path, disk)
        loaded.clusterToken = tokens.first
        loaded.rules.clusterTokens = tokens.map { Digest.sha256(Array($0.utf8)) }
    }

    private mutating func readPolicy(_ path: String, issuers: [String]) throws(SecurityFailure) {
        let saved = try SecurityFile.text(path, disk)
        guard saved.lines.contains(where: { !$0.hasPrefix("#") }) else {
            // Mostly a file that is being written.
            throw SecurityFailure(description: "\(path) holds no rule, so that nobody could do anything")
        }
        var (failures, count) = ([SecurityFailure](), 0)
        loaded.rules.policy = AccessPolicy(parsing: saved.text, issuers: issuers) { mistake in
            count += 1
            guard count <= Self.wrongLineCountMax else { return }
            var failure = SecurityFailure(description: "\(path): \(mistake)")
            failure.summary = "\(path): line \(mistake.line) is wrong"
            failure.isOfLine = true
            failures.append(failure)
        }
        fileFailures += failures
        guard count > failures.count else { return }
        var rest = SecurityFailure(description: "\(path): \(count) lines are wrong in all")
        rest.isOfLine = true
        throw rest
    }
}
