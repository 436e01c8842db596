import RaftoralPage
import RaftoralTransport

/// The files of Sources/Page/files, which are inside the program.
enum PageFiles {
    private struct File: Sendable {
        let bytes: [UInt8]
        let gzipped: [UInt8]?
        let type: String
        let tag: String
    }

    private static let types: [Substring: String] = [
        "html": "text/html; charset=utf-8", "js": "text/javascript; charset=utf-8", "css": "text/css; charset=utf-8",
        "svg": "image/svg+xml",
    ]

    private static let files: [String: File] = {
        var count = 0
        let deflater = MessageDeflater(byteCountPerTurnMax: .max)
        let start = raftoral_page_files(&count)
        return UnsafeBufferPointer(start: start, count: count).reduce(into: [:]) { files, file in
            let name = String(cString: file.name)
            let bytes = Array(UnsafeBufferPointer(start: file.bytes, count: file.byte_count))
            let digest = Digest.sha256(bytes).prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
            files[name] = File(
                bytes: bytes, gzipped: bytes.withUnsafeBytes(deflater.deflate),
                type: types[name.split(separator: ".").last ?? ""] ?? "application/octet-stream",
                tag: "\"\(String(digest, radix: 16))\"")
        }
    }()

    private static let fields: [(name: String, value: String)] = [
        ("content-security-policy", "default-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"),
        ("x-content-type-options", "nosniff"), ("cache-control", "no-cache"),
        // With `no-referrer`, some browsers would send the page's own calls with `Origin: null`.
        ("referrer-policy", "same-origin"), ("cross-origin-resource-policy", "same-origin"),
    ]

    /// `/` and `/page/NAME`. Nil: the path is none of the page.
    static func name(of target: RequestTarget) -> String? {
        let names = target.names
        if names == [""] { return "index.html" }
        return names.count == 2 && names[0] == "page" ? names[1] : nil
    }

    /// Nil: there is no such file.
    static func response(_ name: String, to head: HTTPRequestHead) -> HTTPResponse? {
        guard let file = files[name] else { return nil }
        let gzipped = takesGzip(head) ? file.gzipped : nil
        // Only a weak tag may stand for both encodings (RFC 9110 §8.8.1).
        var fields = fields + [("etag", "W/" + file.tag), ("vary", "accept-encoding")]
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
