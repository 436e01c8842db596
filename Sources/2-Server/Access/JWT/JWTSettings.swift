import RaftoralBase

/// Which JWTs of one issuer a node accepts. With neither `issuer` nor `keySetFile` it accepts none. See docs/operating/jwt.md.
public struct JWTSettings: Sendable, Equatable {
    /// The claim `iss` of tokens. Without `keySetFile` it is the URL of the OpenID provider from which the node fetches keys.
    public var issuer: String?
    /// The claim `aud` must have one of them. An issuer needs at least one.
    public var audiences: [String] = []
    /// A file with the public keys as a JWK set (RFC 7517). It needs `issuer`.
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

    /// False: only the access file gives roles to this issuer's callers.
    public var readsPermissions = true
    /// The claim that must have one of `audiences`. Every claim may be a path, such as `realm_access.roles`.
    public var audienceClaim = "aud"
    /// The claim that names a caller in histories and logs. Tokens without it are named by `sub`.
    public var nameClaim = "sub"
    /// Further parameters of a sign-in, as `NAME=VALUE`. An empty value removes one that the node would send.
    public var parameters: [String] = []
    /// Which sign-ins ask for a session that outlives the one at the provider. Nil: `scopes` decide, and without them `login`.
    public var offlineAccess: OfflineAccess?
    /// The client for `raftoral login --device`, if the provider demands another one.
    public var deviceClientID: String?
    /// A file with that client's secret.
    public var deviceClientSecretFile: String?
    /// A file with a secret of all nodes, with which they sign the claims of UserInfo. Nil: the cluster token.
    public var userInfoKeyFile: String?
    /// The URL of an HTTP proxy for all calls to the provider.
    public var proxy: String?
    /// A file with the bearer token for the provider's discovery document and keys, as Kubernetes demands it.
    public var tokenFile: String?

    /// The sign-ins that ask for the scope `offline_access`.
    public enum OfflineAccess: String, Sendable, CaseIterable {
        case never
        /// Only those of `raftoral login`.
        case login
        case always
    }

    public init() {}

    var paths: [String?] { [keySetFile, caFile, clientSecretFile, deviceClientSecretFile, userInfoKeyFile, tokenFile] }

    var hasSignInSettings: Bool {
        [clientSecretFile, deviceClientID, deviceClientSecretFile, userInfoKeyFile].contains { $0 != nil }
            || offlineAccess != nil || !scopes.isEmpty || !parameters.isEmpty
    }

    package var namedParameters: [(name: String, value: String)] {
        parameters.map { (String($0.prefix { $0 != "=" }), String($0.drop { $0 != "=" }.dropFirst())) }
    }

    package var isEnabled: Bool { issuer != nil || keySetFile != nil }
    package var callsProvider: Bool { issuer != nil && (keySetFile == nil || clientID != nil) }

    var flagFailures: [SecurityFailure] {
        var failures: [SecurityFailure] = []
        func require(_ condition: Bool, _ advice: String) {
            if !condition { failures.append(SecurityFailure(description: advice)) }
        }
        require(isEnabled || self == JWTSettings(), "the flags --oidc-… need --oidc-issuer or --jwks-file")
        let names: [String?] = [
            issuer, clientID, permissionsClaim, groupsClaim, audienceClaim, nameClaim, deviceClientID,
        ]
        require(!names.contains("") && !audiences.contains(""), "a flag --oidc-… is empty: give it a value")
        require(
            issuer == nil || !audiences.isEmpty,
            "--oidc-issuer needs --oidc-audience, or the node would accept tokens of \(issuer ?? "") that are meant for other services"
        )
        require(
            keySetFile == nil || issuer != nil,
            "--jwks-file needs --oidc-issuer and --oidc-audience, or the node would accept tokens that are meant for other services: "
                + "give the claims iss and aud of your tokens")
        require(clientID == nil || issuer != nil, "--oidc-client-id needs --oidc-issuer")
        require(
            callsProvider || !hasSignInSettings,
            "the flags of sign-ins, such as --oidc-scope, need --oidc-issuer, and with --jwks-file also --oidc-client-id"
        )
        require(
            deviceClientSecretFile == nil || deviceClientID != nil,
            "--oidc-device-client-secret-file needs --oidc-device-client-id")
        require(parameters.allSatisfy { $0.contains("=") && !$0.hasPrefix("=") }, "--oidc-parameter is NAME=VALUE")
        let fixed = [
            "response_type", "client_id", "redirect_uri", "state", "nonce", "code_challenge", "code_challenge_method",
            "scope",
        ]
        for (name, _) in namedParameters {
            require(!fixed.contains(name), "--oidc-parameter cannot set \(name): the node does")
        }
        do throws(OutsideFailure) { _ = try proxy.map(HTTPProxy.init) } catch {
            require(false, "--oidc-proxy: \(error)")
        }
        guard let issuer, callsProvider else { return failures }
        require(
            !issuer.hasSuffix(ProviderDocument.path) && !issuer.contains("?"),
            "--oidc-issuer is the claim iss of tokens: give it without \(ProviderDocument.path), and without a query")
        do throws(OutsideFailure) {
            let url = try OutsideURL(issuer)
            require(
                url.usesTLS || url.address.isLoopback,
                "--oidc-issuer \(issuer) has no TLS, so whoever can change its answers could forge any token: "
                    + "use https, or give its keys with --jwks-file and no --oidc-client-id")
        } catch {
            failures.append(SecurityFailure(description: "--oidc-issuer is no usable URL: \(error)"))
        }
        return failures
    }

    /// Reads `keySetFile`, if there is one. Blocks.
    package func loadKeys(from disk: any Disk) throws(SecurityFailure) -> KeySet? {
        guard let keySetFile else { return nil }
        let text = try SecurityFile.text(keySetFile, disk).text
        do throws(SecurityFailure) {
            let keys = try KeySet(json: Array(text.utf8))
            if let problem = keys.problem { throw SecurityFailure(description: problem) }
            return keys
        } catch {
            throw SecurityFailure(description: "\(keySetFile): \(error)")
        }
    }
}
