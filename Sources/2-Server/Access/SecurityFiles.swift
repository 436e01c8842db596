import RaftoralBase
@_exported import RaftoralCredentials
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
    /// The issuers besides that of `jwt`. Nobody signs in at them, and their callers are named `ISSUER#NAME`.
    public var furtherIssuers: [JWTSettings] = []

    public init() {}

    package var paths: [String] {
        ([tlsCertificate, tlsKey, tlsCA, peerCertificate, peerKey, peerCA, clusterToken, access]
            + ([jwt] + furtherIssuers).flatMap(\.paths)).compactMap { $0 }
    }

    public var isEmpty: Bool { paths.isEmpty && issuers.isEmpty }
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
    public static let fileByteCountMax = SecurityFile.byteCountMax

    /// Reads all files. Blocks.
    public func load(from disk: any Disk) throws(SecurityFailure) -> LoadedSecurity {
        let reading = SecurityReading(self, from: disk)
        if let failure = (reading.flagFailures + reading.fileFailures).first { throw failure }
        return reading.loaded
    }

    static func tokens(in path: String, _ disk: any Disk) throws(SecurityFailure) -> [String] {
        let tokens = try SecurityFile.text(path, disk).lines
        guard !tokens.isEmpty else { throw SecurityFailure(description: "\(path) holds no token") }
        let areUsable = tokens.allSatisfy { token in
            token.utf8.count >= 16 && token.utf8.allSatisfy { (0x21...0x7E).contains($0) }
        }
        guard areUsable else {
            throw SecurityFailure(
                description: "\(path): a token has at least 16 characters, printable ASCII without spaces")
        }
        return tokens
    }
}
