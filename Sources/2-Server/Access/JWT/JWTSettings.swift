import RaftoralBase

/// Which JWTs a node accepts. With neither `issuer` nor `keySetFile` it accepts none. See docs/operating/jwt.md.
public struct JWTSettings: Sendable, Equatable {
    /// The claim `iss` of tokens. Without `keySetFile` it is the URL of the OpenID provider from which the node fetches keys.
    public var issuer: String?
    /// The claim `aud` must have one of them. An issuer needs at least one.
    public var audiences: [String] = []
    /// A file with the public keys as a JWK set (RFC 7517).
    public var keySetFile: String?
    /// A PEM file of the CAs of the provider's certificate. Nil: those of the system.
    public var caFile: String?
    /// The claim with Temporal's permissions, such as `shop:write`.
    public var permissionsClaim = "permissions"
    /// The claim with the groups that the access file names.
    public var groupsClaim = "groups"
    /// The client as which the web UI and `raftoral login` sign people in.
    public var clientID: String?
    /// A file with that client's secret, if it has one.
    public var clientSecretFile: String?
    /// The scopes that a sign-in asks for.
    public var scopes: [String] = []

    public init() {}

    package var isEnabled: Bool { issuer != nil || keySetFile != nil }
    package var callsProvider: Bool { issuer != nil && (keySetFile == nil || clientID != nil) }

    var flagFailures: [SecurityFailure] {
        var failures: [SecurityFailure] = []
        func require(_ condition: Bool, _ advice: String) {
            if !condition { failures.append(SecurityFailure(description: advice)) }
        }
        require(isEnabled || self == JWTSettings(), "the flags --oidc-… need --oidc-issuer or --jwks-file")
        let names: [String?] = [issuer, clientID, permissionsClaim, groupsClaim]
        require(!names.contains("") && !audiences.contains(""), "a flag --oidc-… is empty: give it a value")
        require(
            issuer == nil || !audiences.isEmpty,
            "--oidc-issuer needs --oidc-audience, or the node would accept tokens that are meant for other services")
        require(clientID == nil || issuer != nil, "--oidc-client-id needs --oidc-issuer")
        require(
            callsProvider || (clientSecretFile == nil && scopes.isEmpty),
            "--oidc-client-secret-file and --oidc-scope need --oidc-issuer, and with --jwks-file also --oidc-client-id")
        guard let issuer, callsProvider else { return failures }
        require(
            !issuer.hasSuffix(ProviderDocument.path) && !issuer.contains("?"),
            "--oidc-issuer is the claim iss of tokens: give it without \(ProviderDocument.path), and without a query")
        do throws(OutsideFailure) { _ = try OutsideURL(issuer) } catch {
            failures.append(SecurityFailure(description: "--oidc-issuer is no usable URL: \(error)"))
        }
        return failures
    }

    func checkCA(on disk: any Disk) throws(SecurityFailure) {
        guard let caFile else { return }
        let text = String(decoding: try SecurityFiles.read(caFile, disk), as: UTF8.self)
        guard text.contains("CERTIFICATE-----") else {
            throw SecurityFailure(description: "--oidc-ca \(caFile) holds no certificate: save it as PEM, in UTF-8")
        }
    }

    func loadClientSecret(from disk: any Disk) throws(SecurityFailure) -> String? {
        guard let clientSecretFile else { return nil }
        guard let secret = try SecurityFiles.text(clientSecretFile, disk).lines.first else {
            throw SecurityFailure(description: "\(clientSecretFile) holds no secret")
        }
        return secret
    }

    /// Reads `keySetFile`, if there is one. Blocks.
    package func loadKeys(from disk: any Disk) throws(SecurityFailure) -> KeySet? {
        guard let keySetFile else { return nil }
        let text = try SecurityFiles.text(keySetFile, disk).text
        do throws(SecurityFailure) {
            let keys = try KeySet(json: Array(text.utf8))
            if let problem = keys.problem { throw SecurityFailure(description: problem) }
            return keys
        } catch {
            throw SecurityFailure(description: "\(keySetFile): \(error)")
        }
    }
}
