import RaftoralBase

/// The line and the header fields of a request that is not gRPC, of either version of HTTP.
package struct HTTPRequestHead {
    package var method = ""
    /// The path and the query, as they came.
    package var target: [UInt8] = []
    /// `Host` or `:authority`.
    package var authority = ""
    /// Names are lower-case.
    package var fields: [(name: String, value: String)] = []

    package init() {}

    /// The values of a name, as one list (RFC 9110 §5.3).
    package subscript(name: String) -> String? {
        let values = fields.filter { $0.name == name }.map(\.value)
        return values.isEmpty ? nil : values.joined(separator: ", ")
    }
}

package struct HTTPResponse {
    package var status: Int
    /// Names are lower-case. No value has a control character.
    package var fields: [(name: String, value: String)]
    package var body: [UInt8]

    package init(status: Int, fields: [(name: String, value: String)], body: [UInt8] = []) {
        self.status = status
        self.fields = fields
        self.body = body
    }

    /// The fields of every answer in JSON.
    package static let jsonFields: [(name: String, value: String)] = [
        ("content-type", "application/json"), ("cache-control", "no-store"), ("x-content-type-options", "nosniff"),
        ("content-security-policy", "default-src 'none'; frame-ancestors 'none'"),
        ("cross-origin-resource-policy", "same-origin"),
    ]

    /// Adds the date and the length, and drops the body that a HEAD does not get (RFC 9110 §6.6.1, §8.6, §9.3.2).
    mutating func complete(for method: String, wallMilliseconds: Int64) {
        if let date = Self.date(milliseconds: wallMilliseconds) { fields.append(("date", date)) }
        if status != 304 { fields.append(("content-length", "\(body.count)")) }
        if method == "HEAD" { body = [] }
    }

    /// RFC 9110 §5.6.7.
    package static func date(milliseconds: Int64) -> String? {
        let (date, clock) = CivilDate.split(seconds: milliseconds / 1_000)
        guard date.year >= 1 else { return nil }
        return "\(days[date.weekday]), \(date.day.padded(to: 2)) \(months[date.month - 1]) \(date.year) \(clock) GMT"
    }

    private static let days = "Sun Mon Tue Wed Thu Fri Sat".split(separator: " ")
    private static let months = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(separator: " ")
}

/// Why the transport refuses a request itself. No message has a character that JSON escapes.
struct HTTPRefusal: Error, Equatable {
    let status: Int
    let code: GRPCCode
    let message: String

    var response: HTTPResponse {
        let body = #"{"code":\#(code.rawValue),"message":"\#(message)"}"# + "\n"
        return HTTPResponse(status: status, fields: HTTPResponse.jsonFields, body: Array(body.utf8))
    }

    static func malformed(_ reason: String) -> Self {
        Self(status: 400, code: .invalidArgument, message: "the request is no valid HTTP/1.1: \(reason)")
    }

    static func headTooLarge(_ byteCountMax: Int) -> Self {
        Self(
            status: 431, code: .resourceExhausted,
            message: "the URL and the headers have more than \(byteCountMax) bytes: send less")
    }

    static func bodyTooLarge(_ byteCountMax: Int) -> Self {
        Self(status: 413, code: .resourceExhausted, message: "the body has more than \(byteCountMax) bytes: send less")
    }

    static let unknownCoding = Self(
        status: 501, code: .unimplemented, message: "the only Transfer-Encoding that a node reads is chunked")
    static let tooSlow = Self(
        status: 408, code: .deadlineExceeded, message: "the request did not arrive in time: send it again")
    static let noRoom = Self(
        status: 429, code: .resourceExhausted,
        message: "open calls use up the memory for calls: try again when some have ended")
    static let noRoomForAnswer = Self(
        status: 429, code: .resourceExhausted,
        message: "the call was carried out, but unread answers leave no memory for its answer")
}
