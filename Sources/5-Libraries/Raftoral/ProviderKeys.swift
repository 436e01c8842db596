import RaftoralAccess
import RaftoralBase
import RaftoralReactor
import RaftoralStorage
import RaftoralTelemetry

/// Fetches the discovery document and the keys of an OpenID provider, and keeps a copy of both in the data directory, so that a
/// node can restart while the provider is down. Confined to the loop.
final class ProviderKeys {
    /// How often a node fetches the keys of its OpenID provider. A withdrawn key works that long.
    static let keyRefreshInterval = Nanoseconds.seconds(60)
    /// The time for one answer of the OpenID provider.
    static let providerTimeout = Nanoseconds.seconds(10)
    /// The discovery document of the OpenID provider, and its key set.
    static let providerAnswerByteCountMax = 512 << 10

    let client: CurlClient
    /// Whether the node holds the directory. Before that, a file in it would make it look foreign.
    var maySave = false { didSet { save() } }

    private let issuer: String
    private let access: AccessControl
    private let environment: Environment
    private let logger: RaftoralLogger
    private let path: String
    private var fetchProblem: String?
    private var saveProblem: String?
    /// The document, a NUL byte, which JSON cannot contain, and the key set.
    private var copy: [UInt8] = []
    private var savedCopy: [UInt8] = []
    private var isSaving = false

    var problems: [String] { [fetchProblem, saveProblem].compactMap { $0 } }

    init(
        issuer: String, for access: AccessControl, client: CurlClient, directory: String, environment: Environment,
        logger: RaftoralLogger
    ) {
        self.issuer = issuer
        self.access = access
        self.client = client
        self.environment = environment
        self.logger = logger
        path = directory + "/oidc-keys"
    }

    /// Returns nil for a copy that is missing, damaged or of another issuer. Blocks.
    func loadCopy() -> KeySet? {
        let bytes =
            (try? environment.disk.contents(of: path, byteCountMax: 2 * Self.providerAnswerByteCountMax + 1)) ?? []
        let parts = bytes.split(separator: 0).map { Array($0) }
        guard parts.count == 2, let document = try? ProviderDocument(json: parts[0], issuer: issuer),
            let keys = try? KeySet(json: parts[1])
        else { return nil }
        (access.provider, copy, savedCopy) = (document, bytes, bytes)
        return keys
    }

    private func save() {
        guard copy != savedCopy, !isSaving, maySave else { return }
        isSaving = true
        environment.work.perform(
            { [disk = environment.disk, path, copy] () -> DiskError? in
                do throws(DiskError) { try disk.replaceFile(path, with: [copy], by: path + ".new") } catch {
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
    func discover(then completion: @escaping () -> Void) {
        get(ProviderDocument.url(of: issuer), then: completion) { [self] json throws(SecurityFailure) in
            access.provider = try ProviderDocument(json: json, issuer: issuer)
        }
    }

    func search(discovers: Bool, completion: @escaping (KeySet?) -> Void) {
        guard discovers || access.provider == nil else { return fetchKeys(completion) }
        discover { [self] in fetchKeys(completion) }
    }

    private func fetchKeys(_ completion: @escaping (KeySet?) -> Void) {
        guard let document = access.provider else { return completion(nil) }
        var keys: KeySet?
        get(document.keySetURL, then: { completion(keys) }) { [self] json throws(SecurityFailure) in
            keys = try KeySet(json: json)
            copy = document.json + [0] + json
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
            let target = try OutsideURL(url)
            let request = try OutsideRequest(
                to: AllowedURLs([target.origin]).permit(target), fields: [("cache-control", "no-cache")], body: [],
                timeout: Self.providerTimeout, responseByteCountMax: Self.providerAnswerByteCountMax)
            _ = client.send(.get, request, silenceMax: nil, completion: end)
        } catch {
            end(.failure(error))
        }
    }

    private static func body(of result: Result<OutsideResponse, OutsideFailure>) throws(SecurityFailure) -> [UInt8] {
        let response = try result.mapError { SecurityFailure(description: $0.description) }.get()
        guard response.status == 200 else { throw SecurityFailure(description: "its status is \(response.status)") }
        guard !response.isCut else {
            throw SecurityFailure(description: "it has more than \(providerAnswerByteCountMax) bytes")
        }
        return response.body
    }
}
