import RaftoralStorage
import RaftoralAccess
import RaftoralMessages
import RaftoralBase
import RaftoralTelemetry

/// Fetches the discovery document and the keys of an OpenID provider, and keeps a copy of both in the data directory, so that a
/// node can restart while the provider is down. Confined to the loop.
package final class ProviderKeys {
    /// How often a node fetches the keys of its OpenID provider. A withdrawn key works that long.
    package static let keyRefreshInterval = Nanoseconds.seconds(60)
    /// The time for one answer of the OpenID provider.
    static let providerTimeout = Nanoseconds.seconds(10)
    /// The discovery document of the OpenID provider, and its key set.
    static let providerAnswerByteCountMax = 512 << 10

    package let client: any FetchingHTTPClient
    /// Whether the node holds the directory. Before that, a file in it would make it look foreign.
    package var maySave = false { didSet { save() } }

    package let issuer: String
    /// Nil until it has been fetched.
    package private(set) var document: ProviderDocument?
    private let index: Int
    /// When the provider gave the keys, to this node or to another. Nil: that is not known.
    private var fetchedAt: Int64?
    private let access: AccessControl
    private let environment: Environment
    private let logger: RaftoralLogger
    private let path: String
    private var fetchProblem: String?
    private var saveProblem: String?
    /// The document, a NUL byte, which JSON cannot contain, and the key set. The file adds a NUL byte, and when it was fetched.
    private var copy: [UInt8] = []
    private var savedCopy: [UInt8] = []
    private var isSaving = false

    package var problems: [String] { [fetchProblem, saveProblem].compactMap { $0 } }

    package init(
        issuer: String, at index: Int, for access: AccessControl, client: any FetchingHTTPClient, directory: String,
        environment: Environment,
        logger: RaftoralLogger
    ) {
        self.issuer = issuer
        self.access = access
        self.client = client
        self.environment = environment
        self.logger = logger
        self.index = index
        path = directory + "/oidc-keys" + (index == 0 ? "" : "-\(index + 1)")
    }

    private var nowMilliseconds: Int64 { Int64(environment.clock.now / .milliseconds(1)) }

    /// Blocks.
    package func loadCopy() {
        let bytes =
            (try? environment.disk.contents(of: path, byteCountMax: 2 * Self.providerAnswerByteCountMax + 32)) ?? []
        let parts = bytes.split(separator: 0)
        guard use(Array(parts.prefix(2).joined(separator: [0]))) else { return }
        savedCopy = copy
        // A copy of two parts has no time, so its age is unknown.
        let time = parts.dropFirst(2).first.flatMap { UInt32(String(decoding: $0, as: UTF8.self)) }
        fetchedAt = time.map { nowMilliseconds - max(0, environment.clock.wallMilliseconds - 1_000 * Int64($0)) }
    }

    /// Returns false for a copy that is missing, damaged or of another issuer.
    private func use(_ bytes: [UInt8]) -> Bool {
        let parts = bytes.split(separator: 0).map { Array($0) }
        guard parts.count == 2, let named = try? ProviderDocument(json: parts[0], issuer: issuer),
            let keys = try? KeySet(json: parts[1])
        else { return false }
        document = named
        copy = bytes
        access.replaceKeys(of: index, with: keys)
        return true
    }

    /// False if the keys come from a file, and only sign-ins need the provider.
    package var fetchesKeys: Bool { access.issuer(index)?.settings.keySetFile == nil }

    /// People sign in at the first issuer.
    package var isForSignIn: Bool { index == 0 }

    package var hasCopy: Bool { !copy.isEmpty }

    /// Whether another node may know the keys better.
    package var needsPeers: Bool { !hasCopy || fetchProblem != nil }

    package var offer: GetProviderKeysResponse {
        GetProviderKeysResponse(
            copy: copy, hasAge: fetchedAt != nil,
            ageMilliseconds: UInt64(clamping: nowMilliseconds - (fetchedAt ?? 0)))
    }

    /// Only newer keys replace those of this node, so a withdrawn one does not return.
    package func take(_ offer: GetProviderKeysResponse) {
        let time = nowMilliseconds - Int64(clamping: offer.ageMilliseconds)
        guard !hasCopy || offer.hasAge && offer.copy != copy && time > fetchedAt ?? .min, use(offer.copy) else {
            return
        }
        if offer.hasAge { fetchedAt = time }
        save()
    }

    private func save() {
        guard copy != savedCopy, !isSaving, maySave else { return }
        isSaving = true
        let time =
            fetchedAt.map { Array("\0\((environment.clock.wallMilliseconds - nowMilliseconds &+ $0) / 1_000)".utf8) }
            ?? []
        environment.work.perform(
            { [disk = environment.disk, path, copy] () -> DiskError? in
                do throws(DiskError) { try disk.replaceFile(path, with: [copy, time], by: path + ".new") } catch {
                    return error
                }
                return nil
            },
            completion: { [self, copy] failure in
                isSaving = false
                saveProblem = failure.map { "the keys of \(issuer) are not saved for a restart: \($0)" }
                if failure == nil { savedCopy = copy }
                if self.copy != copy { save() }
            })
    }

    /// Fetches the document. After a failure the earlier one stays.
    package func discover(then completion: @escaping () -> Void) {
        get(ProviderDocument.url(of: issuer), then: completion) { [self] json throws(SecurityFailure) in
            document = try ProviderDocument(json: json, issuer: issuer)
        }
    }

    package func search(discovers: Bool, completion: @escaping (KeySet?) -> Void) {
        guard discovers || document == nil else { return fetchKeys(completion) }
        discover { [self] in fetchKeys(completion) }
    }

    private func fetchKeys(_ completion: @escaping (KeySet?) -> Void) {
        guard let document else { return completion(nil) }
        var keys: KeySet?
        get(document.keySetURL, then: { completion(keys) }) { [self] json throws(SecurityFailure) in
            keys = try KeySet(json: json)
            copy = document.json + [0] + json
            fetchedAt = nowMilliseconds
            save()
            // A set without keys counts all the same: the provider has withdrawn them.
            if let problem = keys?.problem { throw SecurityFailure(description: problem) }
        }
    }

    private func get(
        _ url: String, then completion: @escaping () -> Void, take: @escaping ([UInt8]) throws(SecurityFailure) -> Void
    ) {
        let end = { [self] (result: Result<OutsideResponse, OutsideFailure>) in
            do throws(SecurityFailure) {
                try take(try Self.body(of: result))
                fetchProblem = nil
            } catch {
                if fetchProblem == nil {
                    logger(.warning, "cannot use the OpenID provider", ["url": "\(url)", "reason": "\(error)"])
                }
                fetchProblem =
                    "cannot use \(url): \(error); only JWTs of keys that the node has work, so check the provider "
                    + "and --oidc-issuer"
            }
            completion()
        }
        do throws(OutsideFailure) {
            let credentials: HTTPFields = access.issuer(index)?.token.map { [("authorization", "Bearer \($0)")] } ?? []
            let target = try OutsideURL(url)
            let request = try OutsideRequest(
                to: AllowedURLs([target.origin]).permit(target), fields: [("cache-control", "no-cache")] + credentials,
                body: [],
                timeout: Self.providerTimeout, responseByteCountMax: Self.providerAnswerByteCountMax)
            client.get(request, completion: end)
        } catch {
            end(.failure(error))
        }
    }

    private static func body(of result: Result<OutsideResponse, OutsideFailure>) throws(SecurityFailure) -> [UInt8] {
        let response = try result.mapError { SecurityFailure(description: $0.description) }.get()
        guard response.status == 200 else {
            let hint = [401, 403].contains(response.status) ? " (Kubernetes needs --oidc-token-file)" : ""
            throw SecurityFailure(description: "its status is \(response.status)\(hint)")
        }
        guard !response.isCut else {
            throw SecurityFailure(description: "it has more than \(providerAnswerByteCountMax) bytes")
        }
        return response.body
    }
}
