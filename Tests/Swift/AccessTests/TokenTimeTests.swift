import RaftoralBase
import RaftoralTelemetry
import XCTest

@testable import RaftoralAccess
@testable import RaftoralTransport

/// What depends on time and order. Tests/Python/access/test_jwt.py has tokens with real signatures.
final class TokenTimeTests: XCTestCase {
    private var now: Int64 = 1_000_000

    private func caller(_ token: String, host: String = "127.0.0.1") -> Caller {
        Caller(
            path: "/raftoral.VariableService/Get", identity: TLSIdentity(),
            metadata: Metadata(["authorization": "Bearer \(token)"]), remoteAddress: HostPort(host: host, port: 1))
    }

    private func forged(key: String?, signature: Int = 0) -> String {
        let id = key.map { #""\#($0)""# } ?? "null"
        return [#"{"alg":"RS256","kid":\#(id)}"#, #"{"sub":"eve","exp":1e9}"#, "\(signature)"]
            .map { String(decoding: Base64.encode(Array($0.utf8)), as: UTF8.self) }.joined(separator: ".")
    }

    private func keys(count: Int = 20) throws -> KeySet {
        let keys = (0..<count).map {
            #"{"kty":"RSA","kid":"\#($0)","e":"AQAB","n":"\#(String(repeating: "x", count: 344))"}"#
        }
        return try KeySet(json: Array(#"{"keys":[\#(keys.joined(separator: ","))]}"#.utf8))
    }

    private func hexDigest(_ token: String) -> String {
        Digest.sha256(Array(token.utf8)).map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined()
    }

    private func control(_ policy: String = "") throws -> AccessControl {
        var rules = AccessControl.Rules(policy: try AccessPolicy(parsing: policy))
        rules.issuers = [TrustedIssuer(JWTSettings(), keys: try keys())]
        return AccessControl(rules, metrics: MetricsRegistry()) { [unowned self] in now }
    }

    func test_aFixedTokenExpiresOnAnOpenConnectionAndKeepsItsName() throws {
        let (access, ada) = (
            try control("token ada sha256:\(hexDigest("a.b.c")) reader expires=1970-01-02"), caller("a.b.c")
        )
        for (time, code) in [(86_399_999, nil), (86_400_000, GRPCCode.unauthenticated), (5, nil)] {
            now = Int64(time)
            XCTAssertEqual(access.refusal(of: ada, needing: .reader)?.code, code)
            XCTAssertEqual(access.principal(of: ada), code == nil ? CallerName(.token, "ada") : nil)
            XCTAssertEqual(access.name(of: ada), "ada")
        }
        XCTAssertEqual(try control().refusal(of: ada, needing: .reader)?.code, .unauthenticated)
    }

    func test_onlyASearchThatBeganAfterATokenRefusesIt() throws {
        let access = try control()
        let code = { [self] in access.refusal(of: caller(forged(key: "new", signature: $0)), needing: .reader)?.code }
        access.beginKeySearch(of: 0)
        XCTAssertEqual(code(0), .unavailable)
        access.completeKeySearch(of: 0, with: try keys())
        XCTAssertTrue(access.wantsKeys(of: 0))
        XCTAssertEqual(code(0), .unavailable)
        access.beginKeySearch(of: 0)
        access.completeKeySearch(of: 0, with: try keys())
        XCTAssertEqual(code(0), .unauthenticated)
        for number in 1...JWTVerifier.keylessTokenCountMax { XCTAssertEqual(code(number), .unavailable) }
        XCTAssertEqual(code(0), .unavailable, "it has been evicted")
    }

    func test_wrongSignaturesUseUpTheBudgetOfTheirSenderOnly() throws {
        let access = try control()
        func checkedCount(_ host: String, key: String? = "0") -> Int {
            (0..<50).count { _ in
                access.refusal(of: caller(forged(key: key), host: host), needing: .reader)?.code != .resourceExhausted
            }
        }
        XCTAssertEqual([checkedCount("127.0.0.1"), checkedCount("127.0.0.2")], [32, 32])
        XCTAssertEqual(checkedCount("127.0.0.3", key: nil), 32 / JWTVerifier.triedKeyCountMax)
        now -= 500_000
        XCTAssertEqual(checkedCount("127.0.0.1"), 0)
        now += 1_000
        XCTAssertEqual(checkedCount("127.0.0.1"), 10)
    }

    func test_eachKnownHostAndTheProviderHaveABudgetOfTheirOwn() {
        var budget = SignatureBudget()
        func drain(_ sender: SignatureBudget.Sender) -> Bool {
            guard budget.allows(sender, at: now) else { return false }
            budget.charge(Int(SignatureBudget.wrongSignatureBurstMax), to: sender, at: now)
            return !budget.allows(sender, at: now)
        }
        for network in 0..<2 {
            // The hosts beyond the limit share one bucket, until those of the others are full again.
            XCTAssertEqual(
                (1...40).count { drain(.known(host: "127.0.\(network).\($0)")) }, SignatureBudget.knownHostCountMax + 1)
            XCTAssertTrue(drain(.provider))
            XCTAssertTrue(drain(.stranger(host: "127.0.0.1")))
            now += 3_200
        }
    }

    func test_whatAConnectionRemembersEndsWithItsTokenAndWithOtherRulesOrKeys() throws {
        let policy = "token ada sha256:\(hexDigest("t")) reader:shop expires=1970-01-02"
        let changes: [(AccessControl) throws -> Void] = [
            { _ in self.now = 86_400_000 }, { _ in self.now -= 1 }, { $0.update(.init()) },
            { $0.completeKeySearch(of: 0, with: try self.keys(count: 1)) },
        ]
        // The second path is beyond those that are remembered.
        for pathNumber in [70, 512] {
            let need = RoutePolicy.Need(role: .reader, isOfNamespace: true, pathNumber: pathNumber)
            for change in changes {
                now = 1_000
                let (access, ada) = (try control(policy), caller("t"))
                let token = try XCTUnwrap(ada.authorization)
                let allowed = { ["shop", "shop", nil, "bank"].map { access.allows(token, ada.path, need, in: $0) } }
                XCTAssertNil(access.refusal(of: ada, needing: .reader, in: .any))
                XCTAssertEqual(allowed(), [true, true, true, false])
                token.principal = [1]
                try change(access)
                XCTAssertEqual(allowed(), [false, false, false, false])
                _ = access.refusal(of: ada, needing: .reader, in: .any)
                XCTAssertNil(token.principal)
            }
        }
    }

    func test_mistakesInExpiriesGroupsAndBackupsAreNamed() {
        let token = "token ada sha256:" + String(repeating: "0", count: 64)
        for (line, reason) in [
            (token + " reader expires=2030-02-30", "is no time"), (token + " expires=2030-01-01", "no role"),
            ("cert ada reader expires=2030-01-01", "only a token"), ("anyone backup:shop", "all namespaces"),
            ("group \"a b reader", "closing quote"), ("subject", "its name"), ("group \"\" admin", "its name"),
        ] {
            XCTAssertThrowsError(try AccessPolicy(parsing: line)) { XCTAssertTrue("\($0)".contains(reason), "\($0)") }
        }
    }
}
