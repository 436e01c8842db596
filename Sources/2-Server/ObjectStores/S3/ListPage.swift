import RaftoralBase
import RaftoralTransport

/// One answer of ListObjectsV2. It may have fewer keys than were asked for, or none: only `IsTruncated` tells the end.
struct ListPage: Sendable {
    let keys: [String]
    /// Nil on the last page.
    let continuation: String?

    init(_ body: [UInt8], prefix: String, after: String) throws(ObjectStoreError) {
        guard let xml = XMLAnswer(body), let isTruncated = xml["/ListBucketResult/IsTruncated"].flatMap({ Bool($0) })
        else {
            throw ObjectStoreError(
                .unavailable,
                "the answer is no complete list of objects. Check that AWS_ENDPOINT_URL is that of the store's S3 API")
        }
        let listed = xml.all("/ListBucketResult/Contents/Key")
        keys = xml["/ListBucketResult/EncodingType"] == "url" ? listed.map(Self.decoded) : listed
        continuation = isTruncated ? xml["/ListBucketResult/NextContinuationToken"] ?? "" : nil
        let isOrdered = zip([after] + keys, keys).allSatisfy {
            $0.sorts(before: $1) && $1.utf8.starts(with: prefix.utf8)
        }
        guard isOrdered, continuation != "" else {
            throw ObjectStoreError(
                .refused,
                "the store does not list in the order of names, from a given one on, as ListObjectsV2 does. Use another store"
            )
        }
    }

    /// Amazon writes a space as a plus, as HTML forms do.
    private static func decoded(_ key: String) -> String {
        let bytes: [UInt8] = key.utf8.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
        return String(decoding: bytes.withUnsafeBytes(PercentEncoding.unescape), as: UTF8.self)
    }
}
