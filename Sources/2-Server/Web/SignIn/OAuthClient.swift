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
    }

    /// The time that the identity provider has for one step of a sign-in.
    static let signInMillisecondsMax: UInt64 = 10_000
    /// The codes and tokens in one step of a sign-in, and the identity provider's answer.
    static let signInByteCountMax = 64 << 10

    private let issuer: String
    private let id: String
    private let secret: String?
    private let settings: JWTSettings
    private let document: ProviderJSON

    init(_ access: AccessControl?) throws(GRPCStatus) {
        guard let access, let settings = access.jwtSettings, let issuer = settings.issuer,
            let id = settings.clientID ?? settings.audiences.first
        else {
            throw GRPCStatus(
                .unimplemented, "this node has no single sign-on: start it with --oidc-issuer and --oidc-audience")
        }
        guard let provider = access.provider else {
            throw GRPCStatus(.unavailable, "the node has not reached \(issuer) yet: its log says why")
        }
        (self.issuer, self.id, self.settings) = (provider.issuer, id, settings)
        (secret, document) = (access.clientSecret, ProviderJSON(provider.json))
    }

    func has(_ endpoint: Endpoint) -> Bool { document[endpoint.rawValue] != nil }

    /// What a sign-in asks for. Providers refuse scopes that they do not know, so the default has only those that are offered.
    var scope: Form {
        let offered = ["profile", "email", "groups", "offline_access"].filter(
            document.list("scopes_supported").contains)
        let scopes = ["openid"] + (settings.scopes.isEmpty ? offered : settings.scopes.filter { $0 != "openid" })
        var form: Form = [("scope", scopes.joined(separator: " "))]
        // The ID token of such a client is of no use, and some providers write the access token for this parameter.
        if !settings.audiences.contains(id), let audience = settings.audiences.first {
            form.append(("audience", audience))
        }
        return form
    }

    /// OpenID Connect Core §3.1.2.1, and RFC 7636 §4.3.
    func authorizationURL(_ request: BeginSignInRequest) throws(GRPCStatus) -> String {
        try Self.check(verifier: request.codeVerifier)
        var form: Form = [
            ("response_type", "code"), ("client_id", id), ("redirect_uri", request.redirectUri),
            ("state", request.state), ("nonce", Self.nonce(request.codeVerifier)),
            ("code_challenge", Self.digest(request.codeVerifier)), ("code_challenge_method", "S256"),
        ]
        if request.asksAgain { form.append(("prompt", "login")) }
        let url = try url(of: .authorization)
        return url.text + (url.query.isEmpty ? "?" : "&") + (try Self.encoded(form + scope))
    }

    /// No other grant is passed on: with the cluster's secret, it could yield a token without a person.
    static func grant(_ request: FinishSignInRequest) throws(GRPCStatus) -> Form {
        guard [request.code, request.refreshToken, request.deviceCode].count(where: { !$0.isEmpty }) == 1 else {
            throw GRPCStatus(.invalidArgument, "give one of code, refresh_token and device_code")
        }
        if !request.refreshToken.isEmpty {
            return [("grant_type", "refresh_token"), ("refresh_token", request.refreshToken)]
        }
        if !request.deviceCode.isEmpty {
            return [
                ("grant_type", "urn:ietf:params:oauth:grant-type:device_code"), ("device_code", request.deviceCode),
            ]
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
            var pair = Base64.encode(Array("\(OutsideURL.escaped(id)):\(OutsideURL.escaped(secret))".utf8))
            while pair.count % 4 != 0 { pair.append(UInt8(ascii: "=")) }
            fields.append(("authorization", "Basic " + String(decoding: pair, as: UTF8.self)))
            // Some providers take the id in the form for a second way of authenticating, and refuse both.
            if endpoint != .device { form.removeLast() }
        }
        let (url, body) = (try url(of: endpoint), try Self.encoded(form))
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
        return form.map { "\($0.name)=\(OutsideURL.escaped($0.value))" }.joined(separator: "&")
    }
}
