import RaftoralBase
import XCTest

@testable import RaftoralObjectStores

/// These tests compute texts, and call nobody.
final class AWSSettingsTests: StoreTestCase {
    private func settings(_ variables: [String: String] = [:]) throws -> AWSSettings {
        try AWSSettings(variables.merging(["HOME": folder]) { $1 })
    }

    private func url(_ path: String, _ variables: [String: String] = [:]) throws -> String {
        try S3Location(path[...], settings: settings(variables)).url(of: "1").text
    }

    private func key(_ variables: [String: String] = [:]) throws -> String? {
        guard case .key(let key) = try settings(variables).identity() else { return nil }
        return "\(key.id) \(key.secret) \(key.token ?? "-")"
    }

    func testTheDigestOfABodyIsInBase64() {
        XCTAssertEqual(AWSSignature.contentMD5([]), "1B2M2Y8AsgTpgAmY7PhCfg==")
    }

    func testTheURLFollowsFromBucketAndEndpoint() throws {
        XCTAssertEqual(
            try url("box/é +%2F", ["AWS_ENDPOINT_URL": "http://[::1]:9/s3/"]),
            "http://[::1]:9/s3/box/%C3%A9%20%2B%252F/1")
    }

    func testVariablesOverrideProfilesInAnyEncoding() throws {
        let config = """
            # Two profiles
            [default]
            endpoint_url=http://localhost:1
            aws_session_token = stale
            [ profile  other ] ; the second
            s3 =
              addressing_style = virtual
              region = nested
            Region = north # far away
            endpoint_url = http://localhost:1
            services = own
            [services own]
            s3 =
            \tendpoint_url = http://localhost:2
            """
        for (mark, encoding) in [("", String.Encoding.utf8), ("\u{FEFF}", .utf8), ("", .utf16)] {
            try save(mark + config.replacing("\n", with: "\r\n"), as: ".aws/config", encoding)
            try save(
                mark + "[default]\naws_access_key_id = A\n  aws_secret_access_key = b#=", as: ".aws/credentials",
                encoding)
            XCTAssertEqual(try key(["AWS_ACCESS_KEY_ID": ""]), "A b#= -")
            XCTAssertEqual(
                try key(["AWS_ACCESS_KEY_ID": "C\n", "AWS_SECRET_ACCESS_KEY": "d", "AWS_SESSION_TOKEN": "e"]), "C d e")
            XCTAssertEqual(try url("box"), "http://localhost:1/box/1")
            var variables = ["AWS_PROFILE": "other"]
            XCTAssertEqual(try settings(variables).region(), "north")
            XCTAssertEqual(try url("box", variables), "http://box.localhost:2/1")
            for (name, port) in [("AWS_ENDPOINT_URL", 3), ("AWS_ENDPOINT_URL_S3", 4)] {
                variables[name] = "http://127.0.0.1:\(port)"
                XCTAssertEqual(try url("box", variables), "http://127.0.0.1:\(port)/box/1")
            }
        }
    }

    func testMistakesAreNamedWithoutSecrets() throws {
        for path in ["", "me:hush@box", "box/a?key=hush"] { assertFails(try url(path), .refused, "s3://BUCKET/PREFIX") }
        for prefix in ["..", "a\n", String(repeating: "a", count: S3Location.bucketPrefixByteCountMax)] {
            assertFails(try url("box/" + prefix), .refused, "the prefix")
        }
        assertFails(try url("box", ["AWS_REGION": "localhost/"]), .refused, "no region")
        assertFails(try url("box", ["AWS_ENDPOINT_URL": "localhost:9"]), .refused, "http://")
        assertFails(try key(), .refused, "no credentials")
        assertFails(try key(["AWS_PROFILE": "typo"]), .refused, "'typo' is not in")
        assertFails(try key(["AWS_SECRET_ACCESS_KEY": "hush"]), .refused, "set both")
        let web = [
            "AWS_WEB_IDENTITY_TOKEN_FILE": "~/token", "AWS_ROLE_ARN": "r", "AWS_ENDPOINT_URL_S3": "http://localhost",
        ]
        assertFails(try key(web), .refused, "AWS_ENDPOINT_URL_STS")
        for (text, words) in [
            ("key = hush", "line 1: expected a profile"), ("[default]\n\nhush", "line 3"),
            ("[default]\ncredential_process = hush", "credential_process, which is not supported"),
            ("[default]\nservices = none", "lacks the services"),
            (String(repeating: "#", count: AWSSettings.awsFileByteCountMax + 1), "more than"),
        ] {
            try save(text, as: ".aws/config")
            assertFails(try key(), .refused, words)
        }
    }
}
