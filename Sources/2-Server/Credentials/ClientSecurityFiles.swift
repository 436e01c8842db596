import RaftoralBase
import RaftoralTransport

/// The files by which a client proves who it is and knows servers.
public struct ClientSecurityFiles: Sendable, Equatable {
    /// Speak TLS even when no file is given: the CAs of the system are believed.
    public var isTLS = false
    /// Sends the token without TLS also to other machines, as within a service mesh. Otherwise a token turns TLS on, unless all
    /// addresses are on this machine.
    public var allowsCleartextToken = false
    public var trusted: String?
    public var certificate: String?
    public var key: String?
    /// Its first line is a bearer token.
    public var token: String?
    /// The name that the certificates of nodes must have. Nil: the host that is called.
    package var serverName: String?
    /// Texts that stand for the files of these names.
    package var contents: [String: String] = [:]

    /// The calls will get a token from elsewhere, such as a login.
    package var expectsToken = false

    /// The token's file is read again once this time has passed, at the next call. Nil: never.
    package var tokenRenewal: Nanoseconds?

    public init() {}

    /// Turns TLS on if a token would otherwise leave this machine on its way to one of the addresses.
    package func securing(_ addresses: [HostPort]) -> ClientSecurityFiles {
        var files = self
        if token != nil || expectsToken, !allowsCleartextToken, !addresses.allSatisfy(\.isOnThisMachine) {
            files.isTLS = true
        }
        return files
    }

    /// `environment` with connections by TLS and the token on every call. With a token and without TLS, it connects only to this
    /// machine. Blocks.
    public func applied(to environment: Environment, environmentToken: String? = nil) throws(SecurityFailure)
        -> Environment
    {
        var environment = environment
        let usesTLS = isTLS || trusted != nil || certificate != nil
        let credentialCount = environment.credentials.count
        if usesTLS {
            if let certificate, key == nil {
                throw SecurityFailure(description: "--tls-cert \(certificate) needs its --tls-key")
            }
            let credentials = try SecurityFile.credentials(
                certificate: certificate, key: certificate == nil ? nil : key, trusted: trusted, environment.disk,
                contents: contents)
            do throws(TLSFailure) {
                let network = try TLSNetwork(
                    over: environment.network, clock: environment.clock, limits: WireLimits(),
                    settings: TLSSettings(client: credentials))
                network.serverName = serverName
                environment.network = network
            } catch {
                throw SecurityFailure(error)
            }
        }
        if let token, contents[token] == nil {
            var value = try Self.bearer(in: token, environment.disk)
            environment.credentials.append(("authorization", value))
            if let tokenRenewal {
                var readAt = environment.clock.continuousNow
                environment.renewedCredential = { [clock = environment.clock, disk = environment.disk] in
                    if clock.continuousNow - readAt >= tokenRenewal {
                        readAt = clock.continuousNow
                        // The file may be missing or empty while it is being replaced.
                        value = (try? Self.bearer(in: token, disk)) ?? value
                    }
                    return ("authorization", value)
                }
            }
        } else if let given = token.flatMap({ contents[$0] }) ?? environmentToken {
            // As `$(cat FILE)` of a file with a byte-order mark gives it.
            let text = given.replacing("\u{FEFF}", with: "")[...].trimmingSpaces
            if !text.isEmpty {
                environment.credentials.append(
                    ("authorization", try Self.bearer(text, from: token ?? "RAFTORAL_TOKEN")))
            }
        }
        if !usesTLS, !allowsCleartextToken, expectsToken || environment.credentials.count > credentialCount {
            environment.network = LocalNetwork(environment.network, environment.clock)
        }
        return environment
    }

    private static func bearer(in file: String, _ disk: any Disk) throws(SecurityFailure) -> String {
        guard let first = try SecurityFile.text(file, disk).lines.first else {
            throw SecurityFailure(description: "\(file) holds no token")
        }
        return try bearer(first, from: file)
    }

    private static func bearer(_ token: String, from source: String) throws(SecurityFailure) -> String {
        guard token.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) else {
            throw SecurityFailure(description: "\(source): a token is printable ASCII without spaces")
        }
        return "Bearer \(token)"
    }
}
