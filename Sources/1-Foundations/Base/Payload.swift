/// Bytes with the name of their encoding, `json/plain` for JSON.
public struct Payload: Hashable, Sendable {
    public var encoding: String
    public var data: [UInt8]

    public init(encoding: String = Payload.jsonEncoding, data: [UInt8]) {
        self.encoding = encoding
        self.data = data
    }

    public static let jsonEncoding = "json/plain"
    package static let null = Payload(data: Array("null".utf8))
}
