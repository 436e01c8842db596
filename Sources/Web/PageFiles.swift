import RaftoralPage
import RaftoralTransport

/// The files of Sources/Page/files, which are inside the program.
enum PageFiles {
    private struct File: Sendable {
        let bytes: [UInt8]
        let type: String
        let tag: String
    }

    private static let types: [Substring: String] = [
        "html": "text/html; charset=utf-8", "js": "text/javascript; charset=utf-8", "css": "text/css; charset=utf-8",
        "svg": "image/svg+xml",
    ]

    private static let files: [String: File] = {
        var count = 0
        let start = raftoral_page_files(&count)
        return UnsafeBufferPointer(start: start, count: count).reduce(into: [:]) { files, file in
            let name = String(cString: file.name)
            let bytes = Array(UnsafeBufferPointer(start: file.bytes, count: file.byte_count))
            let digest = Digest.sha256(bytes).prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
            files[name] = File(
                bytes: bytes, type: types[name.split(separator: ".").last ?? ""] ?? "application/octet-stream",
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
        let fields = fields + [("etag", file.tag)]
        let cached = head["if-none-match"]?.split(separator: ",").contains { $0.hasSuffix(file.tag) } ?? false
        if cached { return HTTPResponse(status: 304, fields: fields) }
        return HTTPResponse(status: 200, fields: fields + [("content-type", file.type)], body: file.bytes)
    }
}
