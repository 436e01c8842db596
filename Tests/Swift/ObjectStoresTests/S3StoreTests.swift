import RaftoralBase
import RaftoralReactor
import XCTest

@testable import RaftoralObjectStores

/// Answers that real stores seldom give. Tests/Python/backups/test_archive_s3.py has the usual ones.
final class S3StoreTests: StoreTestCase {
    private let server = ScriptedServer()
    private let clock = SetClock()
    private var endpoint = ""

    override func setUpWithError() throws {
        try super.setUpWithError()
        let listener = try loop.network.listen(on: HostPort(host: "127.0.0.1", port: 0), accept: server.accept)
        endpoint = "http://\(listener.address)"
        try saveKey("first")
    }

    private func saveKey(_ id: String) throws {
        try save("[default]\naws_access_key_id=\(id)\naws_secret_access_key=hush", as: ".aws/credentials")
    }

    private func open(_ more: [String: String] = [:]) throws -> S3Store {
        try S3Store(
            "box/p", variables: more.merging(["HOME": folder, "AWS_ENDPOINT_URL": endpoint]) { $1 }, on: loop,
            clock: clock)
    }

    private func get(_ store: S3Store) throws -> [UInt8]? {
        try outcome { store.get("1", byteCountMax: 2, completion: $0) }
    }

    private func list(_ store: S3Store) throws -> [String] {
        try outcome { store.list("a/", after: "a/0", countMax: 2, completion: $0) }
    }

    private func error(_ code: String, _ more: String = "") -> String { "<Error><Code>\(code)</Code>\(more)</Error>" }

    private func page(_ names: [String], next: String? = nil) -> (Int, String) {
        let contents = names.map { "<Contents><Key>p/\($0)</Key></Contents>" }.joined()
        let end =
            "<IsTruncated>\(next != nil)</IsTruncated><NextContinuationToken>\(next ?? "")</NextContinuationToken>"
        return (200, "<ListBucketResult>\(contents)\(end)</ListBucketResult>")
    }

    private func grant(_ id: String) -> (Int, String) {
        let expiration = CivilDate.text(seconds: clock.wallMilliseconds / 1_000 + 3_600)
        let fields = [
            "AccessKeyId": id, "SecretAccessKey": "hush", "SessionToken": "of-\(id)", "Expiration": expiration,
        ]
        let outer = ["Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"]
        return (200, outer.reduce(fields.map { "<\($0)>\($1)</\($0)>" }.joined()) { "<\($1)>\($0)</\($1)>" })
    }

    /// Reads until a request has this text.
    private func read(_ store: S3Store, until text: String, line: UInt = #line) throws {
        let deadline = Date(timeIntervalSinceNow: 120)
        repeat {
            _ = try get(store)
        } while !server.requests.suffix(2).contains { $0.contains(text) } && Date() < deadline
        XCTAssertLessThan(Date(), deadline, text, line: line)
    }

    func testIsolatedPartitionsHaveTheirDomainsAndAPrefixMustFitIntoAURL() throws {
        let settings = try AWSSettings(["HOME": folder, "AWS_REGION": "us-isob-east-1"])
        XCTAssertEqual(try settings.endpoint(of: "s3").authority, "s3.us-isob-east-1.sc2s.sgov.gov")
        assertFails(
            try S3Location("box/\(String(repeating: "ä", count: 375))", settings: settings), .refused,
            "too long for a URL")
        XCTAssertEqual(AWSSignature.base64SHA256([]), "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=")
    }

    func testOnlyA412MeansThatTheNameIsTaken() throws {
        let store = try open()
        func create(_ status: Int, _ body: String) throws -> Bool {
            server.answers = [(status, body)]
            return try outcome { store.create("1", [], completion: $0) }
        }
        XCTAssertTrue(try create(200, ""))
        XCTAssertFalse(try create(412, ""))
        assertFails(
            try create(409, error("ConditionalRequestConflict")), .unavailable, "cannot create s3://box/p/1: status 409"
        )
        assertFails(try create(503, error("SlowDown", "<Message>&#155;2J</Message>")), .unavailable, "'SlowDown: ??2J'")
        // XML has no character ESC, so this body is not shown at all.
        assertFails(try create(503, error("SlowDown", "<Message>&#27;[2J</Message>")), .unavailable, "status 503. If")
        assertFails(try create(400, error("RequestTimeout")), .unavailable, "RequestTimeout")
        assertFails(try create(501, ""), .refused, "If-None-Match")
        assertFails(try create(403, error("RequestTimeTooSkewed")), .refused, "clocks")
        assertFails(try create(403, error("AccessDenied")), .refused, "s3:PutObject")
        assertFails(try create(403, error("SignatureDoesNotMatch")), .refused, "its secret")
        assertFails(
            try create(400, error("AuthorizationHeaderMalformed", "<Region>north</Region>")), .refused,
            "'north', not us-east-1")
        assertFails(try create(307, ""), .refused, "Redirects are not followed")
        assertFails(try create(200, error("InternalError")), .unavailable, "status 200, 'InternalError")
        XCTAssertEqual(server.requests.count, 13)
        server.sendsETag = false
        assertFails(try create(200, ""), .unavailable, "no ETag")
    }

    func testALargeBodyIsSentAgainInFullWhenAReusedConnectionCloses() throws {
        let (store, body) = (try open(), (0..<200_000).map(String.init).joined())
        server.answers = [(200, ""), (ScriptedServer.closing, "")]
        _ = try get(store)
        XCTAssertTrue(try outcome { store.create("1", Array(body.utf8.prefix(500_000)), completion: $0) })
        XCTAssertEqual(server.requests.count, 3)
        XCTAssertTrue(server.requests.last == server.requests[1])
        XCTAssertTrue(try outcome { store.create("2", Array(body.utf8), completion: $0) })
        XCTAssertEqual(server.requests.last?.hasSuffix("\r\n\r\n" + body), true)
    }

    func testOnlyNoSuchKeyMeansThatAnObjectIsMissing() throws {
        let (store, long) = (try open(), String(repeating: "a", count: AWSClient.storeAnswerByteCountMax + 1))
        server.answers = [
            (404, error("NoSuchKey")), (404, error("NoSuchBucket")), (404, ""), (200, "abc"), (200, long),
        ]
        XCTAssertNil(try get(store))
        for words in ["Create the bucket", "AWS_ENDPOINT_URL", "more than 2", "more than 2"] {
            assertFails(try get(store), .refused, words)
        }
    }

    func testAListContinuesPastShortPagesAndForeignNames() throws {
        server.answers = [
            page([], next: "x/="), page(["a/1", "a/1.txt", "a/2/"], next: "y"), page(["a/3", "a/4"], next: "z"),
        ]
        XCTAssertEqual(try list(open()), ["a/1", "a/3"])
        XCTAssertEqual(
            server.requests.prefix(2).map { $0.split(separator: " ")[1] },
            [
                "/box?encoding-type=url&list-type=2&max-keys=2&prefix=p%2Fa%2F&start-after=p%2Fa%2F0",
                "/box?continuation-token=x%2F%3D&encoding-type=url&list-type=2&max-keys=1000&prefix=p%2Fa%2F",
            ])
    }

    func testKeysAreDecodedOnlyIfTheAnswerSaysThatTheyAreEncoded() throws {
        let store = try S3Store(
            "box/p/a b+c", variables: ["HOME": folder, "AWS_ENDPOINT_URL": endpoint], on: loop, clock: clock)
        let encoded = page(["a+b%2Bc/a/1", "a+b%2Bc/a/1%01", "a%20b%2Bc%2Fa%2F2"]).1
        server.answers = [
            (200, encoded.replacing("<IsTruncated>", with: "<EncodingType>url</EncodingType><IsTruncated>"))
        ]
        XCTAssertEqual(try list(store), ["a/1", "a/2"])
        server.answers = [page(["a b+c/a/1", "a b+c/a/1%32", "a b+c/a/2"])]
        XCTAssertEqual(try list(store), ["a/1", "a/2"])
    }

    func testAWrongListNeverPassesForAShortOne() throws {
        let store = try open()
        for answer in [page(["a/2", "a/1"]), page(["a/0"]), page(["b/1"]), page([], next: "")] {
            server.answers = [answer]
            assertFails(try list(store), .refused, "ListObjectsV2")
        }
        for body in [
            "", "<html/>", String(page([]).1.dropLast()),
            page([]).1 + String(repeating: " ", count: S3Store.objectListByteCountMax),
        ] {
            server.answers = [(200, body)]
            assertFails(try list(store), .unavailable, "no complete list")
        }
        server.answers = Array(repeating: page([], next: "x"), count: S3Store.objectListPageCountMax)
        assertFails(try list(store), .unavailable, "does not end")
    }

    func testARotatedFileIsReadAfterARefusalAndAfterAWhile() throws {
        let store = try open()
        try saveKey("second")
        server.answers = [(403, error("InvalidAccessKeyId"))]
        XCTAssertEqual(try get(store), [])
        XCTAssertEqual(server.requests.map { $0.contains("Credential=second/") }, [false, true])
        try saveKey("third")
        clock.now += .seconds(UInt64(CredentialCache.credentialRereadSeconds))
        try read(store, until: "Credential=third/")
    }

    func testAWebIdentityIsRenewedEarlyAndUsedUntilItExpires() throws {
        try save("one\n", as: "token")
        let store = try open(["AWS_WEB_IDENTITY_TOKEN_FILE": "~/token", "AWS_ROLE_ARN": "arn:role"])
        server.grant = grant("A")
        store.delete("2") { _ in }
        try read(store, until: "x-amz-security-token: of-A")
        XCTAssertEqual(server.requests.count { $0.hasSuffix("&WebIdentityToken=one") }, 1)
        try save("two", as: "token")
        clock.now += .seconds(1_800)
        server.grant = grant("B")
        try read(store, until: "of-B")
        XCTAssertEqual(server.requests.count { $0.hasSuffix("&WebIdentityToken=two") }, 1)
        try save("hush", as: "token")
        clock.now += .seconds(1_800)
        server.grant = (503, "")
        try read(store, until: "WebIdentityToken=hush")
        XCTAssertEqual(try get(store), [])
        clock.now += .seconds(1_800)
        assertFails(try get(store), .unavailable, "gave no credentials for 'arn:role'")
    }

    func testSilenceEndsACallBeforeItsTimeout() throws {
        try CurlClient.load()
        server.answers = [(ScriptedServer.silence, "")]
        let request = try OutsideRequest(
            to: AllowedURLs([endpoint]).permit(OutsideURL(endpoint)), fields: [], body: [1], timeout: .seconds(3_600),
            responseByteCountMax: 0)
        var failure: OutsideFailure?
        _ = CurlClient(on: loop).send(.put, request, silenceMax: .milliseconds(20)) {
            if case .failure(let error) = $0 { failure = error }
        }
        wait { failure != nil }
        XCTAssertEqual(failure?.description, "the server was silent for 20 ms")
    }
}

private final class SetClock: RaftoralBase.Clock {
    var now: Nanoseconds = 0
    var wallMilliseconds: Int64 { 1_800_000_000_000 + Int64(now / 1_000_000) }

    func schedule(after delay: Nanoseconds, _ action: @escaping () -> Void) -> any ScheduledTimer {
        preconditionFailure("timers belong to the loop")
    }
}

/// Answers a POST with `grant`, and other requests with `answers`, or with an empty 200 when none is left.
private final class ScriptedServer {
    static let (closing, silence) = (0, 1)

    var answers: [(Int, String)] = []
    var grant = (500, "")
    var sendsETag = true
    var requests: [String] = []

    func accept(_ connection: any Connection) { connection.handler = Reader(self, connection) }

    private final class Reader: ConnectionHandler {
        private let server: ScriptedServer
        private let connection: any Connection
        private var bytes: [UInt8] = []
        private var byteCount: Int?

        init(_ server: ScriptedServer, _ connection: any Connection) {
            (self.server, self.connection) = (server, connection)
        }

        func connectionDidRead(_ more: UnsafeRawBufferPointer) {
            bytes += more
            if byteCount == nil, let end = Data(bytes).range(of: Data("\r\n\r\n".utf8))?.upperBound {
                let lines = String(decoding: bytes[..<end], as: UTF8.self).components(separatedBy: "\r\n")
                byteCount =
                    end + (lines.first { $0.hasPrefix("Content-Length: ") }.flatMap { Int($0.dropFirst(16)) } ?? 0)
                if lines.contains("expect: 100-continue") { write("HTTP/1.1 100 Continue\r\n\r\n") }
            }
            guard bytes.count == byteCount else { return }
            let request = String(decoding: bytes, as: UTF8.self)
            (bytes, byteCount) = ([], nil)
            server.requests.append(request)
            let (status, body) =
                request.hasPrefix("POST")
                ? server.grant : server.answers.isEmpty ? (200, "") : server.answers.removeFirst()
            if status == closing { connection.close() }
            if status > silence {
                let tag = server.sendsETag ? "ETag: 1\r\n" : ""
                write(
                    "HTTP/1.1 \(status) So\r\nLocation: /other\r\n\(tag)Content-Length: \(body.utf8.count)\r\n\r\n\(body)"
                )
            }
        }

        private func write(_ text: String) { Array(text.utf8).withUnsafeBytes(connection.write) }

        func connectionDidDrain() {}

        func connectionDidClose(_ reason: NetworkError) {}
    }
}
