import RaftoralBase
import RaftoralReactor

/// Sends requests to S3 and STS, and has threads for hashes and XML. Confined to the loop.
struct AWSClient {
    /// How long a call to an object store may move no byte.
    static let storeSilenceMillisecondsMax: UInt64 = 10_000
    /// How long one request to an object store may take.
    static let storeRequestMillisecondsMax: UInt64 = 300_000
    /// An answer of an object store other than a list or an object.
    static let storeAnswerByteCountMax = 64 << 10
    /// Threads that hash objects for S3, and parse its lists.
    static let storeThreadCountMax = 2

    let loop: EventLoop
    private let curl: CurlClient
    private let work: DetachedWork

    init(on loop: EventLoop, caBundle: String?) throws(ObjectStoreError) {
        do { try CurlClient.load(for: "an archive at s3://", otherwise: "keep the archive in a folder") } catch {
            throw ObjectStoreError(.refused, "\(error)")
        }
        do { if let caBundle { try FileDisk().open(caBundle, .readOnly).close() } } catch {
            throw ObjectStoreError(.refused, "\(error): correct AWS_CA_BUNDLE or the profile's ca_bundle")
        }
        self.loop = loop
        curl = CurlClient(on: loop, caFile: caBundle)
        work = DetachedWork(on: loop, threadCountMax: Self.storeThreadCountMax)
    }

    /// The URL is below an endpoint that the operator has configured. No answer can lead to another one.
    func send(
        _ method: CurlClient.Method, _ url: OutsideURL, fields: HTTPFields, body: [UInt8], byteCountMax: Int = 0
    ) async throws(ObjectStoreError) -> AWSAnswer {
        let request: OutsideRequest
        do {
            request = try OutsideRequest(
                to: AllowedURLs([url.origin]).permit(url), fields: fields, body: body,
                timeout: .milliseconds(Self.storeRequestMillisecondsMax),
                responseByteCountMax: max(byteCountMax, Self.storeAnswerByteCountMax))
        } catch {
            throw ObjectStoreError(.refused, "\(error)")
        }
        let result: Result<AWSAnswer, OutsideFailure> = await completed { completion in
            _ = curl.send(method, request, silenceMax: .milliseconds(Self.storeSilenceMillisecondsMax)) {
                completion($0.map(AWSAnswer.init))
            }
        }
        do { return try result.get() } catch {
            let advice =
                error.description.contains("certificate")
                ? "For a private authority, set AWS_CA_BUNDLE" : "Check the network, the store and AWS_ENDPOINT_URL"
            throw ObjectStoreError(.unavailable, "no answer from \(url.origin): \(error.description.quoted). \(advice)")
        }
    }

    func offLoop<Value: Sendable>(_ body: @escaping @Sendable () throws(ObjectStoreError) -> Value)
        async throws(ObjectStoreError) -> Value
    {
        try await work.run(
            within: .milliseconds(Self.storeRequestMillisecondsMax), or: "the machine is overloaded", body)
    }

    /// Runs `body` as a task of the loop.
    func start(_ body: @escaping () async -> Void) {
        let body = LoopBound(body, to: loop)
        loop.start { await body.value() }
    }
}

extension DetachedWork {
    func run<Value: Sendable>(
        within timeout: Nanoseconds, or lateness: String,
        _ body: @escaping @Sendable () throws(ObjectStoreError) -> Value
    ) async throws(ObjectStoreError) -> Value {
        let result = await completed { perform(within: timeout, { Result(catching: body) }, completion: $0) }
        guard let result else { throw ObjectStoreError(.unavailable, lateness) }
        return try result.get()
    }
}
