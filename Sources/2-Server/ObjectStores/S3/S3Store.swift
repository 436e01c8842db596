import RaftoralBase
import RaftoralReactor

/// An object store behind the API of Amazon S3.
final class S3Store: ObjectStore {
    /// One page of a list of objects.
    static let objectListByteCountMax = 4 << 20
    /// The pages that S3 may take for one list of up to 1,000 objects.
    static let objectListPageCountMax = 1_000

    /// R2 and Cloud Storage take one write a second to a name, and may check that before the condition.
    private static let sameNameMilliseconds: UInt64 = 1_100

    private let place: S3Location
    private let client: AWSClient
    private let clock: any Clock
    private let credentials: CredentialCache

    var location: String { place.text }

    /// - Parameter path: what follows `s3://`.
    init(
        _ path: Substring, variables: [String: String], on loop: EventLoop, clock: any Clock,
        awaitsCredentials: Bool = false
    ) throws(ObjectStoreError) {
        let settings = try AWSSettings(variables, awaitsCredentials: awaitsCredentials)
        self.clock = clock
        place = try S3Location(path, settings: settings)
        client = try AWSClient(on: loop, caBundle: settings.caBundle)
        if !awaitsCredentials { _ = try settings.identity() }
        credentials = CredentialCache(settings, client: client, clock: clock)
    }

    func create(_ name: String, _ content: [UInt8], completion: @escaping Completion<Bool>) {
        start("create", name, completion) { [self] () async throws(ObjectStoreError) in
            let (hash, md5) = try await client.offLoop {
                (AWSSignature.hash(content), AWSSignature.contentMD5(content))
            }
            let isGoogle = try await credentials.current().isOfGoogle
            var fields: HTTPFields = [
                isGoogle ? ("x-goog-if-generation-match", "0") : ("if-none-match", "*"),
                ("content-type", "application/octet-stream"),
            ]
            if let md5 {
                fields.append(("content-md5", md5))
            } else if !isGoogle {
                fields.append(
                    ("x-amz-checksum-sha256", try await client.offLoop { AWSSignature.base64SHA256(content) }))
            }
            var answer = try await send(.put, place.url(of: name), fields: fields, body: content, hash: hash)
            if answer.status == 429 {
                await completed { done in
                    _ = client.loop.clock.schedule(after: .milliseconds(Self.sameNameMilliseconds)) { done(()) }
                }
                answer = try await send(.put, place.url(of: name), fields: fields, body: content, hash: hash)
            }
            // libcurl repeats a request whose reused connection has closed, so this call may itself have taken the name.
            if answer.status == 412 { return false }
            guard answer.isSuccess else { throw answer.failure(region: place.region, permission: "s3:PutObject") }
            guard answer.hasETag else {
                throw ObjectStoreError(
                    .unavailable,
                    "the answer has no ETag, so the object may not be stored. Check the store, and any proxy before it")
            }
            return true
        }
    }

    func get(_ name: String, byteCountMax: Int, completion: @escaping Completion<[UInt8]?>) {
        start("read", name, completion) { [self] () async throws(ObjectStoreError) in
            let answer = try await send(.get, place.url(of: name), byteCountMax: byteCountMax)
            if answer.isMissingObject { return nil }
            // Without the permission to list, S3 answers 403 for a missing object. See "Permissions" of GetObject.
            guard answer.isSuccess else {
                throw answer.failure(region: place.region, permission: "s3:GetObject and s3:ListBucket")
            }
            guard !answer.isCut, answer.body.count <= byteCountMax else {
                throw .tooLarge("the object", byteCountMax: byteCountMax)
            }
            return answer.body
        }
    }

    func list(_ prefix: String, after: String, countMax: Int, completion: @escaping Completion<[String]>) {
        start("list", prefix, completion) { [self] () async throws(ObjectStoreError) in
            try ObjectName.check(prefix: prefix)
            guard countMax > 0 else { return [] }
            guard prefix.sorts(before: after) else {
                return try await names(place.prefix + prefix, after: "", countMax: countMax)
            }
            guard after.utf8.starts(with: prefix.utf8) else { return [] }
            return try await names(place.prefix + prefix, after: place.prefix + after, countMax: countMax)
        }
    }

    func delete(_ name: String, completion: @escaping Completion<Void>) {
        start("delete", name, completion) { [self] () async throws(ObjectStoreError) in
            let answer = try await send(.delete, place.url(of: name))
            guard answer.status == 204 || answer.isSuccess || answer.isMissingObject else {
                throw answer.failure(region: place.region, permission: "s3:DeleteObject")
            }
        }
    }

    private func names(_ prefix: String, after: String, countMax: Int) async throws(ObjectStoreError) -> [String] {
        var query = ["list-type": "2", "prefix": prefix, "start-after": after, "max-keys": "\(countMax)"].filter {
            !$0.value.isEmpty
        }
        // The key of another program may have a control character, which XML cannot carry.
        query["encoding-type"] = "url"
        var (names, last) = ([String](), after)
        let deadline = clock.now + .milliseconds(AWSClient.storeRequestMillisecondsMax)
        for _ in 0..<Self.objectListPageCountMax where clock.now < deadline {
            let answer = try await send(.get, place.url(query: query), byteCountMax: Self.objectListByteCountMax)
            guard answer.isSuccess else { throw answer.failure(region: place.region, permission: "s3:ListBucket") }
            let page = try await client.offLoop { [last] () throws(ObjectStoreError) in
                try ListPage(answer.body, prefix: prefix, after: last)
            }
            names += page.keys.map { String(decoding: $0.utf8.dropFirst(place.prefix.utf8.count), as: UTF8.self) }
                .filter(ObjectName.isValid)
            guard names.count < countMax, let continuation = page.continuation else {
                return Array(names.prefix(countMax))
            }
            last = page.keys.last ?? last
            // Many keys of other programs may follow.
            query["max-keys"] = "1000"
            query["start-after"] = nil
            query["continuation-token"] = continuation
        }
        throw ObjectStoreError(
            .unavailable,
            "the list does not end. Give the archive a prefix of its own, and let the bucket expire its delete markers")
    }

    private func send(
        _ method: CurlClient.Method, _ url: OutsideURL, fields: HTTPFields = [], body: [UInt8] = [],
        hash: String = AWSSignature.hash([]), byteCountMax: Int = 0
    ) async throws(ObjectStoreError) -> AWSAnswer {
        func signed(by key: AWSCredentials) -> HTTPFields {
            let signature = AWSSignature(
                credentials: key, region: place.region, seconds: clock.wallMilliseconds / 1_000)
            return signature.sign(method.rawValue, url, fields: fields, bodyHash: hash)
        }
        let key = try await credentials.current()
        let answer = try await client.send(method, url, fields: signed(by: key), body: body, byteCountMax: byteCountMax)
        // The refused request has had no effect, so callers need not notice that credentials were rotated.
        guard answer.blamesCredentials, let newer = try await credentials.replacement(of: key) else { return answer }
        return try await client.send(method, url, fields: signed(by: newer), body: body, byteCountMax: byteCountMax)
    }

    private func start<Value>(
        _ verb: String, _ name: String, _ completion: @escaping Completion<Value>,
        _ body: @escaping () async throws(ObjectStoreError) -> Value
    ) {
        client.start { [location] in
            do throws(ObjectStoreError) { completion(.success(try await body())) } catch {
                completion(.failure(ObjectStoreError(error.kind, "cannot \(verb) \(location)/\(name): \(error)")))
            }
        }
    }
}
