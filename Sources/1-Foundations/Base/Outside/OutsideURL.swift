import RaftoralLibC

/// Why a URL, a pattern or a header cannot be used, or why a call has no response.
package struct OutsideFailure: Error, Equatable, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// An `http` or `https` URL that every parser reads in the same way. What parsers disagree on is refused: user names, backslashes,
/// fragments, escapes in hosts, addresses in octal or short forms, and dot segments. libcurl gets `text`, which is made of the parts.
package struct OutsideURL: Equatable, Sendable {
    /// A URL that a node calls.
    package static let urlByteCountMax = 4096

    package let usesTLS: Bool
    /// In lower case, and an IPv6 address in its shortest form.
    package let address: HostPort
    /// Begins with a slash. Its escapes are as they were given.
    package let path: String
    /// Without the question mark.
    package let query: String

    package init(_ text: String) throws(OutsideFailure) {
        guard text.utf8.count <= Self.urlByteCountMax else {
            throw OutsideFailure("it has more than \(Self.urlByteCountMax) bytes")
        }
        guard text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && !"\\#<>\"".utf8.contains($0) }) else {
            throw OutsideFailure(#"escape its spaces, control characters, \ # < > " and all that is not ASCII"#)
        }
        let parts = URLParts(text)
        guard let usesTLS = try parts.usesTLS() else { throw OutsideFailure("it must begin with http:// or https://") }
        self.usesTLS = usesTLS
        address = HostPort(host: try Self.host(parts.host), port: try parts.port.map(Self.port) ?? (usesTLS ? 443 : 80))
        path = try Self.path(parts.path)
        query = String(parts.query ?? "")
    }

    /// Scheme, host and port. Logs and metrics show no more, because paths and queries of webhooks often hold secrets.
    package var origin: String {
        let authority = address.description
        let isUsual = address.port == (usesTLS ? 443 : 80)
        return (usesTLS ? "https://" : "http://") + authority.dropLast(isUsual ? "\(address.port)".count + 1 : 0)
    }

    package var text: String { origin + path + (query.isEmpty ? "" : "?" + query) }

    package var hostIsName: Bool { !address.host.contains(":") && !Self.endsInNumber(address.host[...]) }

    /// With further segments and parameters, which this escapes.
    package func appending(_ segments: [String], parameters: [(name: String, value: String)] = [])
        throws(OutsideFailure) -> OutsideURL
    {
        let base = path.hasSuffix("/") ? path.dropLast() : path[...]
        let added = parameters.map { Self.escaped($0.name) + "=" + Self.escaped($0.value) }
        let query = ((query.isEmpty ? [] : [query]) + added).joined(separator: "&")
        return try OutsideURL(origin + base + segments.map { "/" + Self.escaped($0) }.joined() + "?" + query)
    }

    /// Leaves only the unreserved characters of RFC 3986.
    package static func escaped(_ text: String) -> String {
        text.utf8.map { byte in
            isAlphanumeric(byte) || "-._~".utf8.contains(byte)
                ? String(Unicode.Scalar(byte)) : (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }.joined()
    }

    static func isAlphanumeric(_ byte: UInt8) -> Bool {
        (0x30...0x39).contains(byte) || (0x61...0x7A).contains(byte | 0x20)
    }

    static func port(_ text: Substring) throws(OutsideFailure) -> UInt16 {
        guard text.allSatisfy(\.isNumber), let port = UInt16(text), port > 0 else {
            throw OutsideFailure("its port is a number from 1 to 65535")
        }
        return port
    }

    static func host(_ text: Substring) throws(OutsideFailure) -> String {
        if text.hasPrefix("["), text.hasSuffix("]") {
            guard let address = canonical(String(text.dropFirst().dropLast()), AF_INET6) else {
                throw OutsideFailure("its host is no IPv6 address")
            }
            return address
        }
        let host = text.lowercased()
        let labels = host.split(separator: ".", omittingEmptySubsequences: false)
        let isName = labels.allSatisfy { label in
            !label.isEmpty && label.utf8.allSatisfy { isAlphanumeric($0) || "-_".utf8.contains($0) }
        }
        guard isName, host.utf8.count <= 253 else {
            throw OutsideFailure("its host is a name or an address, without a user, an escape or a final dot")
        }
        guard !endsInNumber(host[...]) || canonical(host, AF_INET) == host else {
            throw OutsideFailure("write its IPv4 address as 4 decimal numbers")
        }
        return host
    }

    /// Resolvers read such hosts as addresses, also `0x7f.1` and `2130706433`.
    static func endsInNumber(_ host: Substring) -> Bool {
        guard let last = host.split(separator: ".").last else { return false }
        return last.allSatisfy(\.isNumber) || (last.hasPrefix("0x") && last.dropFirst(2).allSatisfy(\.isHexDigit))
    }

    private static func canonical(_ text: String, _ family: Int32) -> String? {
        var (address, buffer) = (in6_addr(), [CChar](repeating: 0, count: 64))
        guard inet_pton(family, text, &address) == 1, inet_ntop(family, &address, &buffer, 64) != nil else {
            return nil
        }
        return String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// Servers resolve dot segments, some after they have removed escapes or parameters. That would leave an allowed path.
    static func path(_ text: Substring) throws(OutsideFailure) -> String {
        var (plain, rest) = ([UInt8](), text.utf8[...])
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                plain.append(byte)
                continue
            }
            let digits = String(decoding: rest.prefix(2), as: UTF8.self)
            guard digits.count == 2, digits.allSatisfy(\.isHexDigit), let escaped = UInt8(digits, radix: 16) else {
                throw OutsideFailure("a % in its path is not followed by 2 hexadecimal digits")
            }
            plain.append(escaped)
            rest = rest.dropFirst(2)
        }
        for segment in plain.split(whereSeparator: #"/\"#.utf8.contains) {
            let name = segment.prefix { $0 != UInt8(ascii: ";") }
            if name.elementsEqual(".".utf8) || name.elementsEqual("..".utf8) {
                throw OutsideFailure("its path has the segment . or ..")
            }
        }
        return text.isEmpty ? "/" : String(text)
    }
}

/// A URL or a pattern, cut at its delimiters.
struct URLParts {
    let scheme: Substring?
    let host: Substring
    let port: Substring?
    let path: Substring
    let query: Substring?

    init(_ text: String) {
        let first = text.prefix { $0 != ":" }
        let hasScheme = text.dropFirst(first.count).hasPrefix("://")
        scheme = hasScheme ? first : nil
        var rest = text.dropFirst(hasScheme ? first.count + 3 : 0)
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        rest = rest.dropFirst(authority.count)
        path = rest.prefix { $0 != "?" }
        query = path.count < rest.count ? rest.dropFirst(path.count + 1) : nil
        let colon = authority.hasSuffix("]") ? nil : authority.lastIndex(of: ":")
        host = authority[..<(colon ?? authority.endIndex)]
        port = colon.map { authority[$0...].dropFirst() }
    }

    /// Nil: there is no scheme.
    func usesTLS() throws(OutsideFailure) -> Bool? {
        switch scheme?.lowercased() {
        case nil: nil
        case "http": false
        case "https": true
        default: throw OutsideFailure("it must begin with http:// or https://")
        }
    }
}
