import RaftoralAccess
import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport

/// `raftoral.SignInService`. It needs no majority, and keeps nothing between calls. Confined to the loop.
package final class SignInCalls {
    /// The time that a sign-in waits for a key that the node is still fetching.
    static let signInKeyMillisecondsMax: UInt64 = 4_000

    private let node: NodeContext
    private let access: AccessControl?
    private let provider: (any HTTPClient)?
    private var slots = SignInSlots()

    package static func start(in cluster: Cluster, provider: (any HTTPClient)? = nil) {
        let calls = SignInCalls(cluster.node, provider)
        cluster.router.serve(calls.describe)
        cluster.router.serve(calls.begin)
        cluster.router.serve(calls.finish)
        cluster.router.serve(calls.signOut)
    }

    private init(_ node: NodeContext, _ provider: (any HTTPClient)?) {
        (self.node, self.provider, access) = (node, provider, node.configuration.access)
    }

    private func describe(_ call: any ServiceCall, _: GetSignInRequest) {
        var answer = GetSignInResponse(
            issuer: provider == nil ? "" : access?.jwtSettings?.issuer ?? "",
            cluster: OAuthClient.digest(node.clusterID))
        guard let caller = call.origin else { return call.respond(answer) }
        answer.name = access?.principal(of: caller)?.displayName ?? ""
        if access?.refusal(of: caller, needing: .readerOrWorker, in: .any) == nil {
            let (given, metadata) = (node.configuration.publicAddress, caller.metadata)
            answer.address = (given ?? addressForClients).description
            answer.usesTls = node.environment.network is TLSNetwork || given?.port == 443
            answer.isProxied = given != nil || ["forwarded", "x-forwarded-for", "via"].contains { metadata[$0] != nil }
        }
        call.respond(answer)
    }

    private var addressForClients: HostPort {
        guard let address = node.configuration.clientAddress, address.port != 0 else { return node.address }
        return ["0.0.0.0", "::"].contains(address.host)
            ? HostPort(host: node.address.host, port: address.port) : address
    }

    private func begin(_ call: any ServiceCall, _ request: BeginSignInRequest) {
        withClient(for: call) { client throws(GRPCStatus) in
            guard request.isForDevice else {
                return call.respond(BeginSignInResponse(url: try client.authorizationURL(request)))
            }
            send(try client.request(to: .device, client.scope), for: call) { answer in
                if let refusal = client.refusal(in: answer) { return call.fail(refusal) }
                guard let url = answer["verification_uri_complete"] ?? answer["verification_uri"],
                    let device = answer["device_code"], let user = answer["user_code"]
                else { return call.fail(.failedPrecondition, "the provider gives no device code: use --no-browser") }
                let interval = answer["interval"].flatMap { UInt32($0) } ?? 5
                call.respond(
                    BeginSignInResponse(url: url, deviceCode: device, userCode: user, intervalSeconds: interval))
            }
        }
    }

    private func finish(_ call: any ServiceCall, _ request: FinishSignInRequest) {
        withClient(for: call) { client throws(GRPCStatus) in
            send(try client.request(to: .token, OAuthClient.grant(request)), for: call) { [self] answer in
                if !request.deviceCode.isEmpty, ["authorization_pending", "slow_down"].contains(answer["error"]) {
                    return call.respond(FinishSignInResponse(slowsDown: answer["error"] == "slow_down"))
                }
                if let refusal = client.refusal(in: answer) { return call.fail(refusal) }
                guard request.code.isEmpty || client.isIDToken(answer["id_token"] ?? "", for: request.codeVerifier)
                else {
                    return call.fail(
                        .unauthenticated,
                        "the provider gives no ID token with the issuer, client and nonce of this sign-in: sign in again"
                    )
                }
                var result = choose(from: answer, request)
                let obstacle = { [self] () -> String? in
                    guard case .failure(let status) = result, status.code == .unavailable else { return nil }
                    result = choose(from: answer, request)
                    return status.message
                }
                let deadline = node.clock.now + .milliseconds(Self.signInKeyMillisecondsMax)
                call.hold(while: obstacle, until: deadline, node.clock) { call.complete(result) }
            }
        }
    }

    /// Takes the access token if the cluster accepts it, and else the ID token: many access tokens are no JWTs.
    private func choose(from answer: ProviderJSON, _ request: FinishSignInRequest)
        -> Result<FinishSignInResponse, GRPCStatus>
    {
        var reasons: [String] = []
        for kind in ["access_token", "id_token"] {
            let token = answer[kind] ?? ""
            switch token.isEmpty ? nil : access?.verify(token: token) {
            case nil: reasons.append("\(kind): there is none")
            case .failure(let status)?:
                // The token has not been checked, and `UNAUTHENTICATED` would make the client drop its refresh token.
                if status.code == .unavailable || status.code == .resourceExhausted { return .failure(status) }
                reasons.append("\(kind): \(status.message)")
            case .success(let valid)?:
                let seconds = valid.expiryMilliseconds / 1_000 - node.clock.wallMilliseconds / 1_000
                return .success(
                    FinishSignInResponse(
                        token: token, refreshToken: answer["refresh_token"] ?? request.refreshToken,
                        lifetimeSeconds: UInt32(clamping: max(1, seconds)),
                        name: ProviderJSON(claimsOf: answer["id_token"] ?? "")["email"] ?? valid.caller.displayName))
            }
        }
        let text = "the provider gives no token that the cluster accepts (\(reasons.joined(separator: "; ")))"
        return .failure(GRPCStatus(.unauthenticated, text + ". Compare its settings with --oidc-audience"))
    }

    /// RFC 7009.
    private func signOut(_ call: any ServiceCall, _ request: SignOutRequest) {
        withClient(for: call) { client throws(GRPCStatus) in
            guard client.has(.revocation), !request.refreshToken.isEmpty else { return call.respond(SignOutResponse()) }
            let form: OAuthClient.Form = [("token", request.refreshToken), ("token_type_hint", "refresh_token")]
            send(try client.request(to: .revocation, form), for: call) { answer in
                guard let error = answer["error"] else { return call.respond(SignOutResponse()) }
                call.fail(.failedPrecondition, "the provider answers \(shortened(error))")
            }
        }
    }

    private func withClient(for call: any ServiceCall, _ body: (OAuthClient) throws(GRPCStatus) -> Void) {
        do throws(GRPCStatus) { try body(try OAuthClient(provider == nil ? nil : access)) } catch { call.fail(error) }
    }

    /// `body` gets a success, or an error of OAuth. The request outlives its caller, so that leaving frees no slot.
    private func send(_ request: OutsideRequest, for call: any ServiceCall, then body: @escaping (ProviderJSON) -> Void)
    {
        let origin = request.target.url.origin
        let holder = SignInSlots.Holder(call.origin)
        if let others = slots.take(for: holder) {
            return call.fail(.resourceExhausted, "\(others) already wait for \(origin): try again")
        }
        _ = provider?.post(request) { [self] result in
            slots.release(holder)
            let reason: String
            switch result {
            case .failure(let failure): reason = failure.description
            case .success(let response):
                let answer = ProviderJSON(response.body)
                let isRefusal = (400...403).contains(response.status) && answer["error"] != nil
                if !response.isCut, response.status / 100 == 2 || isRefusal { return body(answer) }
                reason = response.isCut ? "its answer is too long" : "it answers HTTP \(response.status)"
            }
            call.fail(.unavailable, "the node's call to the identity provider \(origin) failed: \(reason). Try again")
        }
    }
}
