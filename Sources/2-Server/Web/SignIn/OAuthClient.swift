import RaftoralAccess
import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// The cluster as a client of its identity provider: it writes the requests and judges the answers, without input or output.
struct OAuthClient {
    typealias Form = [(name: String, value: String)]

    enum Endpoint: String {
        case authorization = "authorization_endpoint"
        case token = "token_endpoint"
        case device = "device_authorization_endpoint"
        case revocation = "revocation_endpoint"
        case userInfo = "userinfo_endpoint"
    }

    /// The time that the identity provider has for one step of a sign-in.
    static let signInMillisecondsMax: UInt64 = 10_000
    /// The codes and tokens in one step of a sign-in, and the identity provider's answer.
    static let signInByteCountMax = 64 << 10

    private let issuer: String
    private let id: String
    private let secret: String?
    private let isDeviceClient: Bool
    private let settings: JWTSettings
    private let document: ProviderJSON

    /// Nodes keep nothing between calls, so these marks on a refresh token and on a device code tell the next node what it needs.
    private static let deviceClientMark = "raftoral-device:"
    private static let verifierMark = "raftoral-pkce:"

    init(_ trusted: TrustedIssuer?, _ provider: ProviderKeys?, isForDevice: Bool) throws(GRPCStatus) {
        guard let trusted, let provider, let issuer = trusted.settings.issuer,
            let usualID = trusted.settings.clientID ?? trusted.settings.audiences.first
        else {
            throw GRPCStatus(
                .unimplemented, "this node has no single sign-on: start it with --oidc-issuer and --oidc-audience")
        }
        guard let published = provider.document else {
            throw GRPCStatus(.unavailable, "the node has not reached \(issuer) yet: its log says why")
        }
        let deviceID = isForDevice ? trusted.settings.deviceClientID : nil
        self.issuer = issuer
        settings = trusted.settings
        isDeviceClient = deviceID != nil
        id = deviceID ?? usualID
        secret = isDeviceClient ? trusted.deviceClientSecret : trusted.clientSecret
        document = ProviderJSON(published.json)
    }

    static func isOfDevice(_ refreshToken: String) -> Bool { refreshToken.hasPrefix(deviceClientMark) }

    static func unmarked(_ refreshToken: String) -> String { String(refreshToken.trimmingPrefix(deviceClientMark)) }

    static func deviceCode(_ code: String, verifier: String?) -> String {
        (verifier.map { "\(verifierMark)\($0):" } ?? "") + code
    }

    /// What the person keeps for the next renewal.
    func refreshToken(in answer: ProviderJSON, after former: String) -> String {
        // A person can add the scope to the URL of the sign-in.
        if settings.offlineAccess == .never, answer["scope"]?.split(separator: " ").contains("offline_access") == true {
            return ""
        }
        return answer["refresh_token"].map { (isDeviceClient ? Self.deviceClientMark : "") + $0 } ?? former
    }

    func has(_ endpoint: Endpoint) -> Bool { document[endpoint.rawValue] != nil }

    /// Providers refuse scopes that they do not know, so the default has only those that are offered.
    private func scopes(isForLogin: Bool) -> [String] {
        let offered = document.list("scopes_supported")
        let isOffline =
            switch settings.offlineAccess {
            case .never: false
            case .login: isForLogin
            case .always: true
            case nil: (settings.scopes.isEmpty && isForLogin ? offered : settings.scopes).contains("offline_access")
            }
        let asked = settings.scopes.isEmpty ? ["profile", "email", "groups"].filter(offered.contains) : settings.scopes
        return ["openid"] + asked.filter { $0 != "openid" && $0 != "offline_access" }
            + (isOffline ? ["offline_access"] : [])
    }

    /// Adds the scopes and the operator's parameters.
    private func completing(_ own: Form, scopes: [String]) -> Form {
        var form = own + [("scope", scopes.joined(separator: " "))]
        // The ID token of such a client is of no use, and some providers write the access token for this parameter.
        if !settings.audiences.contains(id), let audience = settings.audiences.first {
            form.append(("audience", audience))
        }
        let given = settings.namedParameters
        return (form.filter { field in !given.contains { $0.name == field.name } } + given).filter { !$0.value.isEmpty }
    }

    /// RFC 8628 §3.1.
    func deviceRequest(verifier: String?) throws(GRPCStatus) -> OutsideRequest {
        let form = completing(verifier.map(Self.challenge) ?? [], scopes: scopes(isForLogin: true))
        return try request(to: .device, form.filter { !["prompt", "access_type"].contains($0.name) })
    }

    /// OpenID Connect Core §5.3.1.
    func userInfoRequest(accessToken: String) throws(GRPCStatus) -> OutsideRequest {
        try request(to: .userInfo, fields: [("authorization", "Bearer \(accessToken)")], body: "")
    }

    private static func challenge(_ verifier: String) -> Form {
        [("code_challenge", digest(verifier)), ("code_challenge_method", "S256")]
    }

    /// OpenID Connect Core §3.1.2.1, and RFC 7636 §4.3.
    func authorizationURL(_ request: BeginSignInRequest) throws(GRPCStatus) -> String {
        try Self.check(verifier: request.codeVerifier)
        var form: Form = [
            ("response_type", "code"), ("client_id", id), ("redirect_uri", request.redirectUri),
            ("state", request.state), ("nonce", Self.nonce(request.codeVerifier)),
        ]
        // The address of the web UI ends with a slash.
        let scopes = scopes(
            isForLogin: request.redirectUri.hasPrefix("http://127.0.0.1:") && request.redirectUri.hasSuffix("/callback")
        )
        // Core §11 demands this prompt. Entra ID needs none, and blocks people who may not consent.
        let needsConsent = scopes.contains("offline_access") && document["msgraph_host"] == nil
        form.append(
            (
                "prompt",
                ((request.asksAgain ? ["login"] : []) + (needsConsent ? ["consent"] : [])).joined(separator: " ")
            ))
        if request.asksAgain, settings.namedParameters.contains(where: { $0.name == "prompt" }) {
            form.append(("max_age", "0"))
        }
        let url = try url(of: .authorization)
        return url.text + (url.query.isEmpty ? "?" : "&")
            + (try Self.encoded(completing(form + Self.challenge(request.codeVerifier), scopes: scopes)))
    }

    /// No other grant is passed on: with the cluster's secret, it could yield a token without a person.
    static func grant(_ request: FinishSignInRequest) throws(GRPCStatus) -> Form {
        guard [request.code, request.refreshToken, request.deviceCode].count(where: { !$0.isEmpty }) == 1 else {
            throw GRPCStatus(.invalidArgument, "give one of code, refresh_token and device_code")
        }
        if !request.refreshToken.isEmpty {
            return [("grant_type", "refresh_token"), ("refresh_token", unmarked(request.refreshToken))]
        }
        if !request.deviceCode.isEmpty {
            let type: Form = [("grant_type", "urn:ietf:params:oauth:grant-type:device_code")]
            let parts = request.deviceCode.split(separator: ":", maxSplits: 2).map(String.init)
            guard request.deviceCode.hasPrefix(verifierMark), parts.count == 3 else {
                return type + [("device_code", request.deviceCode)]
            }
            return type + [("device_code", parts[2]), ("code_verifier", parts[1])]
        }
        try check(verifier: request.codeVerifier)
        return [
            ("grant_type", "authorization_code"), ("code", request.code), ("redirect_uri", request.redirectUri),
            ("code_verifier", request.codeVerifier),
        ]
    }

    /// Adds the client's credentials (RFC 6749 §2.3.1).
    func request(to endpoint: Endpoint, _ form: Form) throws(GRPCStatus) -> OutsideRequest {
        var form: Form = form + [("client_id", id)]
        var fields: HTTPFields = [
            ("content-type", "application/x-www-form-urlencoded"), ("accept", "application/json"),
        ]
        let methods = document.list("token_endpoint_auth_methods_supported")
        if let secret, methods.contains("client_secret_post"), !methods.contains("client_secret_basic") {
            form.append(("client_secret", secret))
        } else if let secret {
            let pair = ArraySlice("\(OutsideURL.escaped(id)):\(OutsideURL.escaped(secret))".utf8)
            fields.append(("authorization", "Basic " + Base64.padded(pair)))
            // Some providers take the id in the form for a second way of authenticating, and refuse both.
            if endpoint != .device { form.removeLast() }
        }
        return try request(to: endpoint, fields: fields, body: try Self.encoded(form))
    }

    private func request(to endpoint: Endpoint, fields: HTTPFields, body: String) throws(GRPCStatus) -> OutsideRequest {
        let url = try url(of: endpoint)
        do throws(OutsideFailure) {
            return try OutsideRequest(
                to: AllowedURLs([url.origin]).permit(url), fields: fields, body: Array(body.utf8),
                timeout: .milliseconds(Self.signInMillisecondsMax), responseByteCountMax: Self.signInByteCountMax)
        } catch {
            throw GRPCStatus(.failedPrecondition, "cannot call \(url.origin): \(error)")
        }
    }

    /// Why the provider has refused (RFC 6749 §5.2). Only `UNAUTHENTICATED` makes clients drop their refresh token.
    func refusal(in answer: ProviderJSON) -> GRPCStatus? {
        guard let error = answer["error"] else { return nil }
        let details = answer["error_description"].map { " (\(shortened($0, byteCountMax: 300)))" } ?? ""
        let text = "\(issuer) refuses the sign-in: \(shortened(error))\(details)"
        // Entra ID redeems the codes of a single-page application only for a browser.
        if answer.list("error_codes").contains("9002327") {
            return GRPCStatus(
                .failedPrecondition,
                "\(text). Register the redirect URIs under 'Mobile and desktop applications' instead")
        }
        if error == "invalid_scope" {
            return GRPCStatus(.failedPrecondition, "\(text). Name the client's scopes with --oidc-scope")
        }
        guard error == "invalid_client" || error == "unauthorized_client" else {
            return GRPCStatus(.unauthenticated, "\(text). Sign in again")
        }
        let remedy =
            secret == nil
            ? "Register '\(id)' as a public client, or start the nodes with --oidc-client-secret-file"
            : "Check --oidc-client-id and --oidc-client-secret-file of the nodes"
        return GRPCStatus(.failedPrecondition, "\(text). \(remedy)")
    }

    /// The ID token comes straight from the provider, so its claims need no signature (OpenID Connect Core §3.1.3.7).
    func isIDToken(_ token: String, for verifier: String) -> Bool {
        let claims = ProviderJSON(claimsOf: token)
        return claims["iss"] == issuer && claims.list("aud").contains(id) && claims["nonce"] == Self.nonce(verifier)
    }

    private func url(of endpoint: Endpoint) throws(GRPCStatus) -> OutsideURL {
        guard let text = document[endpoint.rawValue] else {
            let remedy = endpoint == .device ? "use --no-browser instead of --device" : "people cannot sign in there"
            throw GRPCStatus(.failedPrecondition, "\(issuer) has no \(endpoint.rawValue): \(remedy)")
        }
        guard let url = try? OutsideURL(text), url.usesTLS || issuer.hasPrefix("http://") else {
            throw GRPCStatus(.failedPrecondition, "the \(endpoint.rawValue) of \(issuer) is no https URL")
        }
        return url
    }

    private static func check(verifier: String) throws(GRPCStatus) {
        guard (43...128).contains(verifier.utf8.count) else {
            throw GRPCStatus(.invalidArgument, "code_verifier has 43 to 128 characters")
        }
    }

    /// The nonce follows from the verifier, so a stolen code is useless also at a provider that ignores PKCE.
    private static func nonce(_ verifier: String) -> String { digest("nonce " + verifier) }

    /// SHA-256 in the base64 of URLs.
    static func digest(_ text: String) -> String {
        let letters = String(decoding: Base64.encode(Digest.sha256(Array(text.utf8))), as: UTF8.self)
        return String(letters.map { $0 == "+" ? "-" : $0 == "/" ? "_" : $0 })
    }

    private static func encoded(_ form: Form) throws(GRPCStatus) -> String {
        guard form.reduce(0, { $0 + $1.value.utf8.count }) <= signInByteCountMax else {
            throw GRPCStatus(.invalidArgument, "the request has more than \(signInByteCountMax) bytes")
        }
        return form.map { "\(OutsideURL.escaped($0.name))=\(OutsideURL.escaped($0.value))" }.joined(separator: "&")
    }
}
