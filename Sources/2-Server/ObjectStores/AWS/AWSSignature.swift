import RaftoralBase
import RaftoralCOpenSSL
import RaftoralTransport

struct AWSCredentials: Equatable, Sendable {
    let id: String
    let secret: String
    let token: String?

    /// The ids of Google's HMAC keys begin so. Its store ignores `If-None-Match` in a write, and takes its own condition only in a
    /// request without any `x-amz-` header. See "Signatures" and "Request preconditions" of Cloud Storage.
    var isOfGoogle: Bool { id.hasPrefix("GOOG") }

    /// Fails unless the id and the token fit into a header.
    init?(id: String, secret: String, token: String?) {
        guard !id.isEmpty, (id + (token ?? "")).utf8.allSatisfy({ (0x21..<0x7F).contains($0) }) else { return nil }
        (self.id, self.secret, self.token) = (id, secret, token)
    }
}

/// Signature Version 4 for S3, with the payload in a single chunk. libcurl's own signatures differ between its releases.
struct AWSSignature {
    let credentials: AWSCredentials
    let region: String
    /// Unix time.
    let seconds: Int64

    /// Returns `fields` with those that authenticate the request. Their names are in lower case. The URL is signed as it is, so its
    /// path is escaped exactly once, and its query comes from `query`.
    func sign(_ method: String, _ url: OutsideURL, fields: HTTPFields, bodyHash: String) -> HTTPFields {
        let time = CivilDate.text(seconds: seconds).filter { $0 != "-" && $0 != ":" }
        let (scheme, vendor, service) =
            credentials.isOfGoogle ? ("GOOG4", "x-goog", "storage") : ("AWS4", "x-amz", "s3")
        var fields = fields + [("\(vendor)-content-sha256", bodyHash), ("\(vendor)-date", time)]
        if let token = credentials.token { fields.append(("x-amz-security-token", token)) }
        let signed = (fields + [("host", url.authority)]).sorted { $0.name < $1.name }
        let names = signed.map(\.name).joined(separator: ";")
        let request = [
            method, url.path, url.query, signed.map { "\($0.name):\($0.value)\n" }.joined(), names, bodyHash,
        ]
        let scopeParts = [String(time.prefix(8)), region, service, scheme.lowercased() + "_request"]
        let scope = scopeParts.joined(separator: "/")
        let text = "\(scheme)-HMAC-SHA256\n\(time)\n\(scope)\n" + Self.hash(Array(request.joined(separator: "\n").utf8))
        let key = scopeParts.reduce(Array("\(scheme)\(credentials.secret)".utf8), Self.hmac)
        let signature = Self.hmac(key, text).hexadecimal
        let value =
            "\(scheme)-HMAC-SHA256 Credential=\(credentials.id)/\(scope), SignedHeaders=\(names), Signature=\(signature)"
        return fields + [("authorization", value)]
    }

    /// Returns the canonical form: sorted by name, and with slashes escaped.
    static func query(_ parameters: [String: String]) -> String {
        parameters.sorted { $0.key < $1.key }.map { "\($0.key)=\(OutsideURL.escaped($0.value))" }.joined(separator: "&")
    }

    static func hash(_ bytes: [UInt8]) -> String { Digest.sha256(bytes).hexadecimal }

    /// Returns the value of `Content-MD5`, which a bucket with Object Lock demands, or nil where OpenSSL is restricted to FIPS.
    static func contentMD5(_ bytes: [UInt8]) -> String? {
        var (digest, text) = ([UInt8](repeating: 0, count: 16), [UInt8](repeating: 0, count: 25))
        guard EVP_Digest(bytes, bytes.count, &digest, nil, EVP_md5(), nil) == 1 else {
            ERR_clear_error()
            return nil
        }
        EVP_EncodeBlock(&text, digest, 16)
        return String(decoding: text.dropLast(), as: UTF8.self)
    }

    /// The checksum that Object Lock takes instead.
    static func base64SHA256(_ bytes: [UInt8]) -> String {
        var text = [UInt8](repeating: 0, count: 45)
        EVP_EncodeBlock(&text, Digest.sha256(bytes), 32)
        return String(decoding: text.dropLast(), as: UTF8.self)
    }

    /// If OpenSSL fails, the result is zeros, and the store refuses the signature.
    private static func hmac(_ key: [UInt8], _ text: String) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        HMAC(EVP_sha256(), key, Int32(key.count), text, text.utf8.count, &digest, nil)
        return digest
    }
}

extension OutsideURL {
    /// The value of the header `Host`.
    var authority: String { String(origin.drop { $0 != "/" }.dropFirst(2)) }
}
