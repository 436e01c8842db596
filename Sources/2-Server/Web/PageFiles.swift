import RaftoralBase
import RaftoralCluster
import RaftoralPage
import RaftoralTransport

/// The files of Sources/2-Server/Page/files, which are inside the program.
struct PageFiles {
    private struct File: Sendable {
        let bytes: [UInt8]
        let gzipped: [UInt8]?
        let type: String
        let tag: String

        init(_ name: String, _ bytes: [UInt8], _ deflater: MessageDeflater) {
            let digest = Digest.sha256(bytes).prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
            self.bytes = bytes
            gzipped = bytes.withUnsafeBytes(deflater.deflate)
            type = PageFiles.types[name.split(separator: ".").last ?? ""] ?? "application/octet-stream"
            tag = "\"\(String(digest, radix: 16))\""
        }
    }

    private static let types: [Substring: String] = [
        "html": "text/html; charset=utf-8", "js": "text/javascript; charset=utf-8", "css": "text/css; charset=utf-8",
        "svg": "image/svg+xml",
    ]

    private static let fields: [(name: String, value: String)] = [
        ("x-content-type-options", "nosniff"), ("cache-control", "no-cache"),
        // With `no-referrer`, some browsers would send the page's own calls with `Origin: null`.
        ("referrer-policy", "same-origin"), ("cross-origin-resource-policy", "same-origin"),
    ]

    private var files: [String: File] = [:]
    private var policy = "default-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"

    init(_ codecs: CodecServers) {
        var count = 0
        let deflater = MessageDeflater(byteCountPerTurnMax: .max, level: 6)
        let start = raftoral_page_files(&count)
        for file in UnsafeBufferPointer(start: start, count: count) {
            let name = String(cString: file.name)
            var bytes = Array(UnsafeBufferPointer(start: file.bytes, count: file.byte_count))
            if name == "index.html", let end = bytes.indices.first(where: { bytes[$0...].starts(with: "</head>".utf8) })
            {
                bytes.insert(contentsOf: Self.elements(for: codecs).utf8, at: end)
            }
            files[name] = File(name, bytes, deflater)
        }
        if !codecs.urls.isEmpty { policy += "; connect-src 'self' " + codecs.sources.joined(separator: " ") }
    }

    /// The document names the codec servers, so that they always agree with its policy and cost no request.
    private static func elements(for codecs: CodecServers) -> String {
        let options = "data-token=\"\(codecs.passesToken)\" data-credentials=\"\(codecs.includesCredentials)\""
        return codecs.urls.sorted { $0.key < $1.key }.map {
            "<meta name=\"codec\" content=\"\($0.value)\" data-namespace=\"\(OutsideURL.escaped($0.key))\" \(options)>"
        }.joined()
    }

    /// `/` and `/page/NAME`. Nil: the path is none of the page.
    static func name(of target: RequestTarget) -> String? {
        let names = target.names
        if names == [""] { return "index.html" }
        return names.count == 2 && names[0] == "page" ? names[1] : nil
    }

    /// Nil: there is no such file.
    func response(_ name: String, to head: HTTPRequestHead) -> HTTPResponse? {
        guard let file = files[name] else { return nil }
        let gzipped = Self.takesGzip(head) ? file.gzipped : nil
        // Only a weak tag may stand for both encodings (RFC 9110 §8.8.1).
        var fields = Self.fields + [("etag", "W/" + file.tag), ("vary", "accept-encoding")]
        fields.append(("content-security-policy", policy))
        let cached = head["if-none-match"]?.split(separator: ",").contains { $0.hasSuffix(file.tag) } ?? false
        if cached { return HTTPResponse(status: 304, fields: fields) }
        if gzipped != nil { fields.append(("content-encoding", "gzip")) }
        return HTTPResponse(status: 200, fields: fields + [("content-type", file.type)], body: gzipped ?? file.bytes)
    }

    /// Browsers name it without a weight. A weight may forbid it (RFC 9110 §12.5.3), so such a client gets the plain file.
    private static func takesGzip(_ head: HTTPRequestHead) -> Bool {
        head["accept-encoding"]?.split(separator: ",").contains { $0.filter { $0 != " " } == "gzip" } ?? false
    }
}
