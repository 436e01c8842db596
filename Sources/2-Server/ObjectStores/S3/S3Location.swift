import RaftoralBase

/// `s3://BUCKET/PREFIX`, and the URLs of its objects.
struct S3Location {
    /// The prefix in `s3://BUCKET/PREFIX`. S3 allows 1,024 bytes for it and the name of an object.
    static let bucketPrefixByteCountMax = 768

    let bucket: String
    /// Empty, or with a slash at its end.
    let prefix: String
    let region: String
    /// The URL of the bucket, without a slash at its end.
    private let base: String

    var text: String { String("s3://\(bucket)/\(prefix)".dropLast()) }

    /// - Parameter path: what follows `s3://`.
    init(_ path: Substring, settings: AWSSettings) throws(ObjectStoreError) {
        bucket = String(path.prefix { $0 != "/" })
        let segments = path.dropFirst(bucket.count).split(separator: "/")
        prefix = segments.map { $0 + "/" }.joined()
        // The location is not shown, because people put secrets into such URLs.
        guard (3...255).contains(bucket.count), OutsideURL.escaped(bucket) == bucket, !prefix.contains("?") else {
            throw ObjectStoreError(
                .refused,
                "write s3://BUCKET/PREFIX, where BUCKET has at least 3 letters, digits, dots or hyphens. "
                    + "Endpoint, region and credentials come from the AWS_* variables")
        }
        guard prefix.utf8.count <= Self.bucketPrefixByteCountMax, !segments.contains("."), !segments.contains(".."),
            !prefix.unicodeScalars.contains(where: { $0.properties.generalCategory == .control })
        else {
            throw ObjectStoreError(
                .refused,
                "the prefix in s3://\(bucket) has more than \(Self.bucketPrefixByteCountMax) bytes, a control character, "
                    + "or the segment . or ..: choose another one")
        }
        region = try settings.region()
        let endpoint = try settings.endpoint(of: "s3")
        let rest = endpoint.authority + endpoint.path.dropLast(endpoint.path.hasSuffix("/") ? 1 : 0)
        let isInHost = try Self.isInHost(bucket, settings) && endpoint.hostIsName
        base = (endpoint.usesTLS ? "https://" : "http://") + (isInHost ? "\(bucket).\(rest)" : "\(rest)/\(bucket)")
        // A list has the escaped prefix twice.
        let longest = prefix + String(repeating: "x", count: 1_024 - Self.bucketPrefixByteCountMax)
        guard (try? url(query: ["prefix": prefix, "start-after": longest])) != nil || (try? url(query: [:])) == nil
        else {
            throw ObjectStoreError(
                .refused,
                "the prefix in s3://\(bucket) is too long for a URL once it is escaped: choose a shorter one, in ASCII")
        }
    }

    private static func isInHost(_ bucket: String, _ settings: AWSSettings) throws(ObjectStoreError) -> Bool {
        switch settings.addressingStyle ?? "auto" {
        case "path": false
        case "virtual": true
        // Amazon's certificates do not cover a bucket with a dot, and other stores seldom have a name for each bucket.
        case "auto":
            settings.givenEndpoint(of: "s3") == nil && ObjectName.isValid(bucket) && bucket == bucket.lowercased()
        case let other:
            throw ObjectStoreError(.refused, "the addressing style of S3 is auto, path or virtual, not \(other.quoted)")
        }
    }

    func url(of name: String) throws(ObjectStoreError) -> OutsideURL {
        try ObjectName.check(name)
        return try url(ending: "/" + OutsideURL.escaped(prefix).replacing("%2F", with: "/") + name)
    }

    func url(query: [String: String]) throws(ObjectStoreError) -> OutsideURL {
        try url(ending: "?" + AWSSignature.query(query))
    }

    private func url(ending: String) throws(ObjectStoreError) -> OutsideURL {
        do { return try OutsideURL(base + ending) } catch {
            throw ObjectStoreError(.refused, "its URL is wrong: \(error)")
        }
    }
}
