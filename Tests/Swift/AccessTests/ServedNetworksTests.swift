import RaftoralAccess
import RaftoralBase
import RaftoralTransport
import XCTest

/// The addresses that a node without credentials accepts, tested without a network.
final class ServedNetworksTests: XCTestCase {
    private func refusal(
        from host: String = "10.0.0.1", _ path: String = "/", _ fields: [(name: String, value: String)] = [],
        identity: TLSIdentity = TLSIdentity()
    ) throws -> String? {
        let source = RequestSource(
            path: path, remoteAddress: HostPort(host: host, port: 1), identity: identity, fields: fields)
        return try ServedNetworks(adding: []).refusal(of: source)
    }

    func test_thePrivateRangesEndWhereTheirStandardsSay() throws {
        let networks = try ServedNetworks(adding: [])
        let inside = """
            127.0.0.1 127.255.255.255 10.0.0.0 10.255.255.255 172.16.0.0 172.31.255.255 192.168.0.0 192.168.255.255 \
            100.64.0.0 100.127.255.255 169.254.0.1 ::1 fc00:: fdff::1 fe80::1%eth0 febf::1 ::ffff:10.0.0.1 ::ffff:a00:1
            """
        let outside = """
            0.0.0.0 9.255.255.255 11.0.0.0 126.255.255.255 128.0.0.0 172.15.255.255 172.32.0.0 192.167.255.255 \
            192.169.0.0 100.63.255.255 100.128.0.0 169.253.255.255 169.255.0.0 :: ::2 fbff::1 fe00:: fec0:: 2001:db8::1 \
            ::ffff:203.0.113.1 ::10.0.0.1 64:ff9b::10.0.0.1
            """
        for host in inside.split(separator: " ") { XCTAssertEqual(networks.contains(String(host)), true, "\(host)") }
        for host in outside.split(separator: " ") { XCTAssertEqual(networks.contains(String(host)), false, "\(host)") }
        for name in ["", "a", "10", "10.1", "010.0.0.1", "10.0.0.1.example.com", "10.0.0.1\0x"] {
            XCTAssertNil(networks.contains(name), name)
        }
    }

    func test_addedRangesCount() throws {
        let networks = try ServedNetworks(adding: ["203.0.113.0/25", "198.51.100.7", "2001:db8::/32"])
        let hosts = ["203.0.113.127", "203.0.113.128", "198.51.100.7", "198.51.100.8", "2001:db8:1::", "2001:db9::"]
        XCTAssertEqual(hosts.map { networks.contains($0) }, [true, false, true, false, true, false])
        XCTAssertEqual(try ServedNetworks(adding: ["0.0.0.0/0"]).contains("2001:db8::1"), false)
        XCTAssertEqual(try ServedNetworks(adding: ["::/0"]).contains("203.0.113.1"), true)
        for wrong in ["", "/", "all", "203.0.113.0/", "203.0.113.0/33", "203.0.113.0/2", "::/129", "::/-1", "::/0/0"] {
            XCTAssertThrowsError(try ServedNetworks(adding: [wrong]), wrong)
        }
    }

    func test_everyClientThatAProxyNamesMustBeServed() throws {
        let served = [
            ("x-forwarded-for", "10.1.1.1, 192.168.0.1:80,::1"), ("x-real-ip", "fd00::1"), ("x-other", "203.0.113.1"),
            ("forwarded", #"for="[fd00::1]:4711";by=203.0.113.1, For=10.0.0.2"#), ("forwarded", "proto=https"),
        ]
        let refused = [
            ("x-forwarded-for", "10.1.1.1, 203.0.113.1"), ("x-forwarded-for", "203.0.113.1, 10.1.1.1"),
            ("x-forwarded-for", "unknown"), ("x-forwarded-for", "\u{600},203.0.113.1"), ("x-real-ip", "2001:db8::1"),
            ("forwarded", #"FOR="[2001:db8::1]""#), ("forwarded", "for=_hidden"),
            ("forwarded", #"for=10.0.0.2;host=", for=203.0.113.1"#),
        ]
        for (name, value) in served { XCTAssertNil(try refusal(from: "::1", "/", [(name, value)]), value) }
        for (name, value) in refused { XCTAssertNotNil(try refusal(from: "::1", "/", [(name, value)]), value) }
        XCTAssertNotNil(try refusal(from: "203.0.113.1", "/", [("x-forwarded-for", "10.0.0.1")]))
    }

    func test_aRefusalRepeatsNothingButAnAddress() throws {
        for value in [#"a\b"#, #"2001:db8::1%\"#] {
            XCTAssertEqual(try refusal(from: "::1", "/", [("x-real-ip", value)])?.contains("\\"), false)
        }
    }

    func test_onlyProbesCallbacksAndCertificatesPassFromOutside() throws {
        let stranger = "203.0.113.1"
        for path in ["/readyz", "/grpc.health.v1.Health/Watch", "/nexus/callback", "/namespaces/a/nexus/callback"] {
            XCTAssertNil(try refusal(from: stranger, path), path)
        }
        for path in ["", "/readyz/../metrics", "/nexus/callback/a", "/namespaces/a/workflows/nexus/callback"] {
            XCTAssertNotNil(try refusal(from: stranger, path), path)
        }
        XCTAssertNil(try refusal(from: stranger, identity: TLSIdentity(names: ["ada"])))
    }

    func test_onlyCredentialsOfCallersLiftTheLimit() throws {
        func isLimited(access: AccessControl? = nil, _ change: (inout SecurityFiles) -> Void = { _ in }) throws -> Bool
        {
            var files = SecurityFiles()
            change(&files)
            return try ServedNetworks.of(files, access: access, adding: []) != nil
        }
        XCTAssertTrue(try isLimited())
        XCTAssertTrue(try isLimited { $0.clusterToken = "token" })
        XCTAssertTrue(try isLimited { ($0.tlsCertificate, $0.clientAuthentication) = ("node.pem", .optional) })
        XCTAssertTrue(try isLimited(access: AccessControl(.init())))
        XCTAssertFalse(try isLimited { ($0.tlsCertificate, $0.clientAuthentication) = ("node.pem", .required) })
        XCTAssertFalse(try isLimited { $0.access = "access" })
        XCTAssertFalse(try isLimited { $0.jwt.issuer = "https://issuer.test" })
        let policy = try AccessPolicy(parsing: "cert ada admin")
        XCTAssertFalse(try isLimited(access: AccessControl(.init(policy: policy))))
    }
}
