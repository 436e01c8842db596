import RaftoralBase
import RaftoralTransport

/// The files by which a node proves who it is and knows others. All optional; see docs/operating/security.md.
public struct SecurityFiles: Sendable, Equatable {
    public var tlsCertificate: String?
    public var tlsKey: String?
    /// Of clients' certificates, and of other nodes' unless `peerCA` is given.
    public var tlsCA: String?
    public var clientAuthentication = TLSClientAuthentication.none
    public var peerCertificate: String?
    public var peerKey: String?
    public var peerCA: String?
    /// The first line is what this node says; each line is accepted.
    public var clusterToken: String?
    public var access: String?
    /// Which JWTs the node accepts.
    public var jwt = JWTSettings()

    public init() {}

    package var paths: [String] {
        [
            tlsCertificate, tlsKey, tlsCA, peerCertificate, peerKey, peerCA, clusterToken, access, jwt.keySetFile,
            jwt.caFile, jwt.clientSecretFile,
        ].compactMap { $0 }
    }

    public var isEmpty: Bool { paths.isEmpty && !jwt.isEnabled }
}

/// Why security files cannot be used. Says nothing of what is secret in them.
public struct SecurityFailure: Error, Equatable, Sendable, CustomStringConvertible {
    public var description: String

    package init(description: String) { self.description = description }
}

/// What the files hold.
public struct LoadedSecurity: Sendable, Equatable {
    /// Nil: cleartext.
    public var tls: TLSSettings?
    public var rules = AccessControl.Rules()
    /// What this node says to other nodes.
    public var clusterToken: String?
}

extension SecurityFiles {
    /// A file with certificates, a key, tokens or access rules.
    public static let fileByteCountMax = 1 << 20

    /// Reads all files. Blocks.
    public func load(from disk: any Disk) throws(SecurityFailure) -> LoadedSecurity {
        var loaded = LoadedSecurity()
        if let tlsCertificate {
            guard let tlsKey else {
                throw SecurityFailure(description: "--tls-cert \(tlsCertificate) needs its --tls-key")
            }
            let credentials = try Self.credentials(certificate: tlsCertificate, key: tlsKey, trusted: tlsCA, disk)
            loaded.tls = TLSSettings(server: credentials, clients: clientAuthentication, client: credentials)
        } else if tlsKey != nil || tlsCA != nil || clientAuthentication != .none {
            throw SecurityFailure(description: "--tls-key, --tls-ca and --tls-client-auth need --tls-cert")
        }
        if let peerCertificate {
            guard let peerKey, let peerCA else {
                throw SecurityFailure(
                    description:
                        "--peer-tls-cert \(peerCertificate) needs its --peer-tls-key and the --peer-tls-ca of all nodes"
                )
            }
            guard loaded.tls != nil else {
                throw SecurityFailure(
                    description: "--peer-tls-cert needs --tls-cert: nodes and clients come to the same port")
            }
            loaded.tls?.peers = try Self.credentials(
                certificate: peerCertificate, key: peerKey, trusted: peerCA, disk)
            loaded.rules.havePeersCertificates = true
        } else if peerKey != nil || peerCA != nil {
            throw SecurityFailure(description: "--peer-tls-key and --peer-tls-ca need --peer-tls-cert")
        }
        if let clusterToken { try loadTokens(clusterToken, disk, &loaded) }
        if let access {
            guard clusterToken != nil || peerCertificate != nil else {
                throw SecurityFailure(
                    description:
                        "--access-file \(access) needs --cluster-token-file or --peer-tls-cert, because without them "
                        + "no other node can prove that it is one, and none could join")
            }
            let saved = try Self.text(access, disk)
            guard saved.lines.contains(where: { !$0.hasPrefix("#") }) else {
                // Mostly a file that is being written.
                throw SecurityFailure(description: "\(access) holds no rule, so that nobody could do anything")
            }
            do throws(AccessPolicy.Malformed) {
                loaded.rules.policy = try AccessPolicy(parsing: saved.text)
            } catch {
                throw SecurityFailure(description: "\(access): \(error)")
            }
        }
        try jwt.checkFlags()
        try jwt.checkCA(on: disk)
        loaded.rules.jwt = jwt.isEnabled ? jwt : nil
        loaded.rules.keys = try jwt.loadKeys(from: disk)
        loaded.rules.clientSecret = try jwt.loadClientSecret(from: disk)
        return loaded
    }

    private func loadTokens(
        _ path: String, _ disk: any Disk, _ loaded: inout LoadedSecurity
    ) throws(SecurityFailure) {
        let tokens = try Self.text(path, disk).lines
        guard let first = tokens.first else { throw SecurityFailure(description: "\(path) holds no token") }
        let areUsable = tokens.allSatisfy { token in
            token.utf8.count >= 16 && token.utf8.allSatisfy { (0x21...0x7E).contains($0) }
        }
        guard areUsable else {
            throw SecurityFailure(
                description: "\(path): a token has at least 16 characters, printable ASCII without spaces")
        }
        loaded.clusterToken = first
        loaded.rules.clusterTokens = tokens.map { Digest.sha256(Array($0.utf8)) }
    }

    static func text(_ path: String, _ disk: any Disk) throws(SecurityFailure) -> SavedText {
        let bytes = try read(path, disk)
        do throws(SavedText.Malformed) {
            return try SavedText(decoding: bytes)
        } catch {
            throw SecurityFailure(description: "\(path): \(error)")
        }
    }

    /// Of PEM files. The trusted CAs are those of the system when no file of them is given.
    static func credentials(
        certificate: String?, key: String?, trusted: String?, _ disk: any Disk, contents: [String: String] = [:]
    ) throws(SecurityFailure) -> TLSCredentials {
        func pem(_ path: String?) throws(SecurityFailure) -> [UInt8] {
            guard let path else { return [] }
            if let text = contents[path] { return SavedText.pem(Array(text.utf8)) }
            return SavedText.pem(try read(path, disk))
        }
        var credentials = TLSCredentials(
            certificates: try pem(certificate), privateKey: try pem(key), trusted: try pem(trusted))
        credentials.files = TLSCredentials.Files(certificates: certificate, privateKey: key, trusted: trusted)
        return credentials
    }

    static func read(_ path: String, _ disk: any Disk) throws(SecurityFailure) -> [UInt8] {
        do throws(DiskError) {
            return try disk.contents(of: path, byteCountMax: Self.fileByteCountMax)
        } catch {
            throw SecurityFailure(description: "\(error)")
        }
    }
}
