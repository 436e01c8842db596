import RaftoralBase
import RaftoralReactor

/// Keeps credentials current. They are renewed in the background while they still hold, so a slow STS or a half-written file
/// delays no upload. Confined to the loop.
final class CredentialCache {
    /// How often the credentials for S3 are read from their files.
    static let credentialRereadSeconds: Int64 = 60
    /// The pause between attempts to renew credentials for S3 that still hold.
    static let credentialRetrySeconds: Int64 = 10

    private typealias Outcome = Result<AWSCredentials, ObjectStoreError>

    private let variables: [String: String]
    private let client: AWSClient
    private let clock: any Clock
    private let files: DetachedWork
    private var held: WebIdentity.Grant?
    private var renewalTime: Nanoseconds = 0
    /// A renewal is under way while this is not empty.
    private var waiters: [(Outcome) -> Void] = []

    /// Reads files.
    init(_ settings: AWSSettings, client: AWSClient, clock: any Clock) {
        let identity = try? settings.identity()
        (variables, self.client, self.clock) = (settings.variables, client, clock)
        files = DetachedWork(on: client.loop, threadCountMax: 1)
        if case .key(let key) = identity { hold(key) }
    }

    func current() async throws(ObjectStoreError) -> AWSCredentials {
        guard let held, clock.wallMilliseconds / 1_000 < held.expirationSeconds else {
            return try await completed(renew).get()
        }
        if clock.continuousNow >= renewalTime, waiters.isEmpty { renew { _ in } }
        return held.credentials
    }

    /// Returns other credentials than those that the store has refused, if there are any by now.
    func replacement(of refused: AWSCredentials) async throws(ObjectStoreError) -> AWSCredentials? {
        if held?.credentials == refused { _ = try await completed(renew).get() }
        return held?.credentials == refused ? nil : held?.credentials
    }

    private func renew(completion: @escaping (Outcome) -> Void) {
        waiters.append(completion)
        guard waiters.count == 1 else { return }
        client.start { [self] in
            let outcome: Outcome
            do throws(ObjectStoreError) { outcome = .success(try await fetch()) } catch {
                outcome = .failure(error)
                planRenewal(afterSeconds: Self.credentialRetrySeconds)
            }
            for waiter in exchange(&waiters, with: []) { waiter(outcome) }
        }
    }

    private func fetch() async throws(ObjectStoreError) -> AWSCredentials {
        let identity = try await files.run(
            within: .milliseconds(AWSClient.storeSilenceMillisecondsMax),
            or: "reading the credentials takes too long: check their disk"
        ) { [variables] () throws(ObjectStoreError) in try AWSSettings(variables).identity() }
        switch identity {
        case .key(let key):
            hold(key)
            return key
        case .web(let web):
            let grant = try await web.exchange(by: client)
            held = grant
            planRenewal(afterSeconds: (grant.expirationSeconds - clock.wallMilliseconds / 1_000) / 2)
            return grant.credentials
        }
    }

    private func hold(_ key: AWSCredentials) {
        held = (key, .max)
        planRenewal(afterSeconds: Self.credentialRereadSeconds)
    }

    private func planRenewal(afterSeconds seconds: Int64) {
        renewalTime = clock.continuousNow + .seconds(UInt64(min(max(seconds, 0), CivilDate.secondsPerDay)))
    }
}
