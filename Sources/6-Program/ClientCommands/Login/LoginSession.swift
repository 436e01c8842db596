import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf

/// The first node of `--address` that answers. Calls to it are not repeated, because a code works only once.
struct SignInNode {
    let facts: GetSignInResponse
    private let address: HostPort
    private let client: ClusterClient

    init(_ client: ClusterClient) async throws(ClientFailure) {
        self.client = client
        (address, facts) = try await Self.find(client)
    }

    private static func find(_ client: ClusterClient) async throws(ClientFailure) -> (HostPort, GetSignInResponse) {
        let (addresses, timeout) = (client.options.address.addresses, client.options.timeout)
        var failure = ClientFailure("no address is given: set --address HOST:PORT")
        for address in addresses {
            do throws(ClientFailure) {
                let seconds = address == addresses.last ? timeout : min(2, timeout)
                return (address, try await client.call(GetSignInRequest(), at: address, timeout: seconds))
            } catch {
                // A server without sign-in, such as Temporal's, refuses the method.
                guard error.exit == .unavailable else { return (address, GetSignInResponse()) }
                failure = error
            }
        }
        throw failure
    }

    func call<Request: MethodRequest>(_ request: Request) async throws(ClientFailure) -> Request.Answer {
        do throws(ClientFailure) {
            return try await client.call(request, at: address, timeout: client.options.timeout)
        } catch {
            // The usual hints are about the cluster, and these failures are about the provider.
            throw ClientFailure(String(error.text.prefix { $0 != "\n" }), error.exit)
        }
    }
}

/// The stored login that a command uses. It renews the token, also between the calls of a long command.
final class LoginSession {
    private let file: LoginFile
    private let anonymous: ClusterClient
    private var login: StoredLogin
    private var signedIn: (token: String, client: ClusterClient)?

    /// Nil: there is no login for the cluster that answers at the client's addresses.
    static func find(for client: ClusterClient) async throws(ClientFailure) -> LoginSession? {
        guard let file = try? LoginFile() else { return nil }
        let logins = try file.read().filter { $0.covers(client.options) }
        guard !logins.isEmpty else { return nil }
        let node = try await SignInNode(client)
        return logins.last { $0.isFor(node) }.map { LoginSession(file, client, $0) }
    }

    private init(_ file: LoginFile, _ anonymous: ClusterClient, _ login: StoredLogin) {
        (self.file, self.anonymous, self.login) = (file, anonymous, login)
    }

    private var now: Int64 { anonymous.environment.clock.wallMilliseconds }

    /// A client whose calls have a valid token.
    func client() async throws(ClientFailure) -> ClusterClient {
        let token = try await token()
        if let signedIn, signedIn.token == token { return signedIn.client }
        var environment = anonymous.environment
        environment.credentials.append(("authorization", "Bearer \(token)"))
        let client = ClusterClient(environment: environment, options: anonymous.options)
        signedIn = (token, client)
        return client
    }

    func token() async throws(ClientFailure) -> String {
        guard now >= login.renewalMilliseconds else { return login.token }
        do throws(ClientFailure) { try await renew() } catch {
            guard now < login.expiryMilliseconds else { throw error.exit == .notAllowed ? ended(error.text) : error }
            login.renewalMilliseconds = login.expiryMilliseconds
        }
        return login.token
    }

    private func renew() async throws(ClientFailure) {
        let node = try await SignInNode(anonymous)
        try await file.change(anonymous) { logins throws(ClientFailure) in
            guard login.isFor(node),
                let index = logins.lastIndex(where: { $0.covers(anonymous.options) && $0.isFor(node) })
            else { throw ClientFailure("it is no longer stored", .notAllowed) }
            login = logins[index]
            // Another command may have renewed it meanwhile.
            guard now >= login.renewalMilliseconds else { return }
            guard !login.refreshToken.isEmpty else {
                throw ClientFailure("the provider gave no refresh token", .notAllowed)
            }
            let grant = try await node.call(FinishSignInRequest(refreshToken: login.refreshToken))
            try logins[index].take(grant, nowMilliseconds: now)
            login = logins[index]
        }
    }

    private func ended(_ reason: String) -> ClientFailure {
        ClientFailure(
            "the login has expired, and cannot be renewed: \(reason)\n  • Run 'raftoral login' again.", .notAllowed)
    }
}
