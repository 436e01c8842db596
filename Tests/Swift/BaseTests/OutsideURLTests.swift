import RaftoralBase
import XCTest

final class OutsideURLTests: XCTestCase {
    private func permits(_ pattern: String, _ url: String) throws -> Bool {
        let (allowed, parsed) = (try AllowedURLs([pattern]), try OutsideURL(url))
        return (try? allowed.permit(parsed)) != nil
    }

    func testAURLIsRebuiltFromItsParts() throws {
        for (given, sent) in [
            ("HTTP://Hooks.Test", "http://hooks.test/"), ("https://a.test:443/x?y=1", "https://a.test/x?y=1"),
            ("http://a.test:443?q", "http://a.test:443/?q"), ("http://[0:0::1]:8/a%2Fb", "http://[::1]:8/a%2Fb"),
            ("http://[::1]", "http://[::1]/"), ("http://127.0.0.1:080/@b.test", "http://127.0.0.1/@b.test"),
        ] {
            XCTAssertEqual(try OutsideURL(given).text, sent)
        }
    }

    func testWhatParsersReadDifferentlyIsRefused() {
        for text in [
            "", "a.test", "ftp://a.test", "file:///x", "http:/a.test", "http://", "http:///x", "http://a.test@b.test",
            "http://a.test:80@b.test", #"http://a.test\@b.test"#, "http://b.test#.a.test", "http://a%2etest",
            "http://a.test.", "http://a..test", "http://ä.test", "http://a.test/a b", "http://a.test/\r\nx: y",
            "http://0x7f.1", "http://2130706433", "http://127.1", "http://0127.0.0.1", "http://::1",
            "http://[::1%25lo]",
            "http://a.test:", "http://a.test:0", "http://a.test:65536", "http://a.test:+80", "http://a.test/a/../b",
            "http://a.test/a/%2E%2e/b", "http://a.test/a/..%2Fb", "http://a.test/a/..%5Cb", "http://a.test/a/..;x/b",
            "http://a.test/.", "http://a.test/%", "http://a.test/%+1",
            "http://a.test/" + String(repeating: "x", count: OutsideURL.urlByteCountMax),
        ] {
            XCTAssertThrowsError(try OutsideURL(text), text)
        }
    }

    func testAppendedNamesAreEscaped() throws {
        let base = try OutsideURL("http://a.test/base/?key=1")
        XCTAssertEqual(
            try base.appending(["a/b", "ü?"], parameters: [("to", "http://b/&")]).text,
            "http://a.test/base/a%2Fb/%C3%BC%3F?key=1&to=http%3A%2F%2Fb%2F%26")
        XCTAssertThrowsError(try base.appending(["..", "admin"]))
    }

    func testAPatternMatchesPartByPart() throws {
        let cases: [(pattern: String, allowed: [String], refused: [String])] = [
            (
                "https://a.test", ["https://A.test:443/x?y"],
                ["http://a.test", "https://a.test:8443", "https://a.test.b.test", "https://b.test/a.test"]
            ),
            (
                "https://*.a.test", ["https://x.a.test", "https://x.y.a.test/"],
                ["https://a.test", "https://xa.test", "https://b.test/.a.test", "https://b.test?.a.test"]
            ),
            ("http://127.0.0.1:*", ["http://127.0.0.1:9/x"], ["http://127.0.0.10:9", "http://localhost:9"]),
            ("a.test:81", ["http://a.test:81", "https://a.test:81"], ["http://a.test", "http://a.test:810"]),
            ("a.test/in", ["http://a.test/in", "http://a.test/in/x"], ["http://a.test/inner", "http://a.test/?/in"]),
            ("a.test/in*", ["http://a.test/inner/x"], ["http://a.test/i"]),
            ("a.test/in/*", ["http://a.test/in/x"], ["http://a.test/inner"]),
            ("http://[::1]:*/*", ["http://[0::1]:5"], ["http://[::2]:5"]),
            ("https://*", ["https://b.test/x"], ["http://b.test", "https://b.test:1"]),
            ("*", ["http://b.test:1/x"], []),
        ]
        for (pattern, allowed, refused) in cases {
            for url in allowed { XCTAssertTrue(try permits(pattern, url), "\(pattern) \(url)") }
            for url in refused { XCTAssertFalse(try permits(pattern, url), "\(pattern) \(url)") }
        }
        XCTAssertThrowsError(try AllowedURLs().permit(OutsideURL("http://127.0.0.1")))
    }

    func testAPatternThatWouldSurpriseIsRefused() {
        for text in [
            "", "ftp://a.test", "http://a.test*", "http://*a.test", "http://127.0.0.*", "http://*.0.0.1", "http://*.",
            "http://a.*.test", "http://a.test:8*", "http://a.test/*/x", "http://a.test/x?y", "http://u@a.test",
        ] {
            XCTAssertThrowsError(try AllowedURLs([text]), text)
        }
    }

    func testAHeaderIsOneLineAndLeavesTheConnectionAlone() {
        XCTAssertNoThrow(try OutsideRequest.check([("Authorization", "Bearer ü\t1"), ("x", "")]))
        let long = String(repeating: "x", count: OutsideRequest.outsideHeaderByteCountMax)
        for field in [
            ("a", "1\r\nb: 2"), ("a", "\0"), ("a: b", ""), ("", "x"), ("Host", "b.test"), ("content-length", "1"),
            ("a", long),
        ] {
            XCTAssertThrowsError(try OutsideRequest.check([field]), field.0)
        }
    }
}
