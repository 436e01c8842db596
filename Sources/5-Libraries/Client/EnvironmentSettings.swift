import RaftoralBase
import RaftoralCredentials
import RaftoralLibC
import RaftoralRuntime

/// Where the cluster is, by the variables that the SDKs for Python and TypeScript read.
package struct EnvironmentSettings: Sendable {
    private struct Mistake: Error, CustomStringConvertible { let description: String }

    package let peers: [HostPort]
    package let namespace: String
    package private(set) var security = ClientSecurityFiles()

    package init(_ read: (String) -> String? = { getenv($0).map { String(cString: $0) } }) throws {
        func variable(_ name: String) -> (name: String, value: String)? {
            ["RAFTORAL_CLIENT_\(name)", "RAFTORAL_\(name)"].map { ($0, Self.trimmed(read($0) ?? "")) }
                .first { !$0.1.isEmpty }
        }
        let address = variable("ADDRESS") ?? ("", "127.0.0.1:7233")
        peers = try address.value.split(separator: ",", omittingEmptySubsequences: false).map { text in
            if let peer = HostPort(Self.trimmed(text)), peer.port != 0 { return peer }
            throw Mistake(
                description:
                    "\(address.name): '\(text)' is not a valid address: write HOST:PORT, and separate several with commas"
            )
        }
        namespace = variable("NAMESPACE")?.value ?? defaultNamespace
        security.token = variable("TOKEN_FILE")?.value
        if let token = variable("TOKEN") {
            (security.token, security.contents) = (token.name, [token.name: token.value])
        }
        let tls = variable("TLS")?.value.lowercased()
        security.allowsCleartextToken = ["false", "no", "off", "0"].contains(tls)
        guard !security.allowsCleartextToken else { return }
        security.trusted = variable("TLS_CA")?.value
        security.certificate = variable("TLS_CERT")?.value
        security.key = variable("TLS_KEY")?.value
        security.serverName = variable("TLS_SERVER_NAME")?.value
        security.isTLS = tls != nil || security.serverName != nil
    }

    private static func trimmed(_ text: some StringProtocol) -> String {
        String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }
}

extension RaftoralClient {
    /// A client of the cluster and the namespace that the environment names: `RAFTORAL_ADDRESS`, `RAFTORAL_NAMESPACE`, and the
    /// variables of TLS and tokens. Throws for a wrong address or file. It closes when its last copy is released.
    public static func fromEnvironment(
        timeout: Duration = .seconds(15), limits: Limits = Limits(), codec: (any PayloadCodec)? = nil,
        store: (any PayloadStore)? = nil
    ) throws -> NamespaceClient {
        let settings = try EnvironmentSettings()
        return try RaftoralClient(
            peers: settings.peers, timeout: timeout, limits: limits, security: settings.security, codec: codec,
            store: store
        ).namespace(settings.namespace)
    }
}
