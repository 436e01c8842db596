import RaftoralBase

/// The codec servers that the web UI calls from the browser. The node only names them, and never calls one.
package struct CodecServers: Sendable {
    /// The URLs of all codec servers together. They go into a response header, for which proxies have little room.
    package static let codecURLByteCountMax = 2048

    /// URLs without a final slash, by namespace. The empty name stands for all other namespaces.
    package private(set) var urls: [String: String] = [:]
    package private(set) var passesToken = false
    package private(set) var includesCredentials = false

    package init() {}

    /// - Parameter endpoints: each `URL` or `NAMESPACE=URL`. An empty one is ignored, as by Temporal's development server.
    package init(endpoints: [String], passesToken: Bool, includesCredentials: Bool) throws(OutsideFailure) {
        self.passesToken = passesToken
        self.includesCredentials = includesCredentials
        for endpoint in endpoints where !endpoint.isEmpty {
            do throws(OutsideFailure) { try add(endpoint) } catch {
                throw OutsideFailure("--ui-codec-endpoint '\(endpoint)' is not usable: \(error).")
            }
        }
        guard !urls.isEmpty || !(passesToken || includesCredentials) else {
            throw OutsideFailure("--ui-codec-pass-token and --ui-codec-include-credentials need --ui-codec-endpoint.")
        }
    }

    /// What a content security policy has to allow: all paths below each URL, or below the part before its placeholder.
    package var sources: [String] {
        let folders = urls.values.map { url -> String in
            var folder = (url + "/").prefix { $0 != "{" }
            while !folder.hasSuffix("/") { folder.removeLast() }
            return String(folder)
        }
        return Set(folders).sorted()
    }

    private mutating func add(_ endpoint: String) throws(OutsideFailure) {
        let head = endpoint.prefix { $0 != "=" && $0 != "/" }
        let isNamed = endpoint.dropFirst(head.count).hasPrefix("=")
        let namespace = isNamed ? String(head) : ""
        let url = try OutsideURL(String(endpoint.dropFirst(isNamed ? head.count + 1 : 0)))
        let host = url.address.host
        let segments = url.path.split(separator: "/").map { String($0) }
        guard url.query.isEmpty, segments.allSatisfy({ $0 == "{namespace}" || OutsideURL.escaped($0) == $0 }) else {
            throw OutsideFailure("use only letters, digits, - . _ ~ and /{namespace} in its path, and no query")
        }
        guard !host.contains(":"), !host.contains("_") else {
            throw OutsideFailure(
                "browsers cannot allow an IPv6 address or a host with an underscore, so use another name")
        }
        guard url.usesTLS || host == "localhost" || host == "127.0.0.1" || !(passesToken || includesCredentials) else {
            throw OutsideFailure("tokens and cookies are sent only over https://, or to localhost")
        }
        guard urls[namespace] == nil else {
            throw OutsideFailure("give one URL for all namespaces, and at most one NAMESPACE=URL for each")
        }
        urls[namespace] = ([url.origin] + segments).joined(separator: "/")
        guard sources.joined(separator: " ").utf8.count <= Self.codecURLByteCountMax else {
            throw OutsideFailure(
                "all URLs together exceed \(Self.codecURLByteCountMax) bytes, so use one with /{namespace} in its path")
        }
    }
}
