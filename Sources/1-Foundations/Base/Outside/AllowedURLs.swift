/// The URLs that a node may call. Without patterns it calls none.
package struct AllowedURLs: Sendable {
    /// A URL that a pattern has matched. Only `permit` makes one, and `HTTPClient` takes nothing else.
    package struct Permitted: Sendable {
        package let url: OutsideURL

        fileprivate init(_ url: OutsideURL) { self.url = url }
    }

    private let patterns: [URLPattern]

    package init() { patterns = [] }

    package init(_ texts: [String]) throws(OutsideFailure) {
        patterns = try texts.map { text throws(OutsideFailure) in
            do throws(OutsideFailure) { return try URLPattern(text) } catch {
                throw OutsideFailure(
                    "'\(text)' is no pattern for --allow-url: \(error). "
                        + "Examples: https://hooks.example.com/orders, https://*.example.com, http://127.0.0.1:*")
            }
        }
    }

    package var isEmpty: Bool { patterns.isEmpty }

    package func permit(_ url: OutsideURL) throws(OutsideFailure) -> Permitted {
        guard patterns.contains(where: { $0.matches(url) }) else {
            throw OutsideFailure(
                "no --allow-url of the node permits this URL at \(url.origin): an operator can add a pattern for it")
        }
        return Permitted(url)
    }
}

/// `[SCHEME://]HOST[:PORT][/PATH]`. Each part is compared with that part of a parsed URL, so no `*` reaches into the next one.
private struct URLPattern {
    private enum Host {
        case any
        /// With its first dot.
        case below(String)
        case exactly(String)
    }

    private enum Port {
        case any, usual
        case exactly(UInt16)
    }

    /// Nil: both schemes.
    private let usesTLS: Bool?
    private let host: Host
    private let port: Port
    private let path: String
    /// The path may continue within its last segment.
    private let isOpenEnded: Bool

    init(_ text: String) throws(OutsideFailure) {
        guard text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "#") }) else {
            throw OutsideFailure("it has a space, a # or a character that is not ASCII")
        }
        let parts = URLParts(text == "*" ? "*:*" : text)
        guard parts.query == nil else { throw OutsideFailure("it cannot have a query") }
        usesTLS = try parts.usesTLS()
        isOpenEnded = parts.path.hasSuffix("*")
        let name = parts.host == "*" ? "" : parts.host.dropFirst(parts.host.hasPrefix("*.") ? 2 : 0)
        let prefix = parts.path.dropLast(isOpenEnded ? 1 : 0)
        guard !name.contains("*"), !prefix.contains("*") else {
            throw OutsideFailure("a * stands for the host, its first labels, the port, or the end of the path")
        }
        if parts.host == "*" {
            host = .any
        } else if name == parts.host {
            host = .exactly(try OutsideURL.host(name))
        } else if name.hasPrefix("[") || OutsideURL.endsInNumber(name) {
            throw OutsideFailure("a * cannot stand for a part of an address")
        } else {
            host = .below("." + (try OutsideURL.host(name)))
        }
        switch parts.port {
        case nil: port = .usual
        case "*": port = .any
        case let number?: port = .exactly(try OutsideURL.port(number))
        }
        path = try OutsideURL.path(prefix)
    }

    func matches(_ url: OutsideURL) -> Bool {
        let hasHost =
            switch host {
            case .any: true
            case .below(let domain): url.hostIsName && url.address.host.hasSuffix(domain)
            case .exactly(let name): url.address.host == name
            }
        let hasPort =
            switch port {
            case .any: true
            case .usual: url.address.port == (url.usesTLS ? 443 : 80)
            case .exactly(let number): url.address.port == number
            }
        let hasPath = url.path == path || url.path.hasPrefix(isOpenEnded || path.hasSuffix("/") ? path : path + "/")
        return (usesTLS ?? url.usesTLS) == url.usesTLS && hasHost && hasPort && hasPath
    }
}
