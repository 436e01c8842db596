/// The path and the query of a request, without their escapes.
package struct RequestTarget {
    /// An escaped slash is part of its segment, so ids may have slashes.
    package let segments: [[UInt8]]
    package let parameters: [(name: String, value: [UInt8])]

    package init(_ target: [UInt8]) {
        let path = target.prefix { $0 != UInt8(ascii: "?") }
        segments = path.dropFirst().split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            .map { $0.withUnsafeBytes(PercentEncoding.unescape) }
        let query = target.dropFirst(path.count + 1).map { $0 == UInt8(ascii: "+") ? 0x20 : $0 }
        parameters = query.split(separator: UInt8(ascii: "&")).map { pair in
            let name = pair.prefix { $0 != UInt8(ascii: "=") }
            return (
                String(decoding: name.withUnsafeBytes(PercentEncoding.unescape), as: UTF8.self),
                pair.dropFirst(name.count + 1).withUnsafeBytes(PercentEncoding.unescape)
            )
        }
    }

    package var names: [String] { segments.map { String(decoding: $0, as: UTF8.self) } }

    package func has(_ parameter: String) -> Bool { parameters.contains { $0.name == parameter } }
}
