import RaftoralBase
import RaftoralTemporalMessages

/// The headers and statuses of Nexus over HTTP.
enum NexusHeader {
    static let requestID = "nexus-request-id"
    static let state = "nexus-operation-state"
    static let link = "nexus-link"
    static let retryable = "nexus-request-retryable"
    static let timeout = "request-timeout"
    static let callbackPrefix = "nexus-callback-"
    /// The sender reads failures with causes. Others get only the cause of an error.
    static let failureSupport = "temporal-nexus-failure-support"

    /// The types of handler errors.
    static let errorTypes: [(status: Int, type: String)] = [
        (400, "BAD_REQUEST"), (401, "UNAUTHENTICATED"), (403, "UNAUTHORIZED"), (404, "NOT_FOUND"),
        (408, "REQUEST_TIMEOUT"), (409, "CONFLICT"), (429, "RESOURCE_EXHAUSTED"), (500, "INTERNAL"),
        (501, "NOT_IMPLEMENTED"), (503, "UNAVAILABLE"), (520, "UPSTREAM_TIMEOUT"),
    ]

    /// Links that a node made are escaped.
    static func fields(of links: [Temporal.NexusLink]) -> HTTPFields {
        links.map { (link, "<\($0.url)>; type=\"\($0.type)\"") }
    }

    static func fields(ofEncoded links: [[UInt8]]) -> HTTPFields {
        fields(of: links.compactMap { (try? Temporal.Link(decoding: $0)).flatMap { Temporal.NexusLink($0) } })
    }

    /// Malformed ones are dropped: a link only informs.
    static func links(in fields: HTTPFields) -> [Temporal.NexusLink] {
        fields.filter { $0.name == link && OutsideRequest.isValue($0.value) }.flatMap { $0.value.split(separator: "<") }
            .compactMap { text in
                let url = text.prefix { $0 != ">" }
                let parameters = text.dropFirst(url.count).filter { !" \t\",".contains($0) }.split(separator: ";")
                return parameters.first { $0.hasPrefix("type=") }.map {
                    Temporal.NexusLink(url: String(url), type: String($0.dropFirst(5)))
                }
            }
    }

    static func encodedLinks(in fields: HTTPFields) -> [[UInt8]] { links(in: fields).compactMap { $0.link?.encoded() } }

    /// Reads `250ms`, `1.5s` or `2m`. The result is at most an hour.
    static func milliseconds(_ text: String) -> Int64? {
        let terms = DurationTerm.all(in: text[...], units: ["ms": 1, "s": 1_000, "m": 60_000]) ?? []
        return terms.count == 1 ? Int64(min(terms[0].length, 3_600_000)) : nil
    }
}

extension [(name: String, value: String)] {
    func value(of name: String) -> String? { first { $0.name == name }?.value }
}
