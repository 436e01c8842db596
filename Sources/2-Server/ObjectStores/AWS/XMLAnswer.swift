import RaftoralBase

/// The texts in an XML document of S3 or STS. Attributes and namespaces are ignored. A document type is refused, so no entity
/// can expand.
struct XMLAnswer: Sendable {
    /// The names of an XML element and those around it, in an answer of an object store.
    static let xmlPathByteCountMax = 256
    /// Elements with text in an answer of an object store.
    static let xmlTextCountMax = 50_000

    /// The elements without children, by paths such as `/Error/Code`.
    private var texts: [String: [String]] = [:]

    /// Fails unless the document is complete: a list that was cut must not pass for a short one.
    init?(_ bytes: [UInt8]) {
        var rest = bytes[...]
        var paths: [String] = []
        var text: [UInt8]?
        var textCount = 0
        while let plain = rest.take(through: "<") {
            guard let decoded = Self.unescaped(plain) else { return nil }
            text? += decoded
            if let end = rest.take("?") ? "?>" : rest.take("!--") ? "-->" : nil {
                guard rest.take(through: end) != nil else { return nil }
            } else if rest.take("![CDATA[") {
                guard let literal = rest.take(through: "]]>") else { return nil }
                text? += literal
            } else {
                let isEnd = rest.take("/")
                guard let tag = rest.take(through: ">"), let name = Self.name(in: tag) else { return nil }
                if !isEnd {
                    let path = (paths.last ?? "") + name
                    guard path.utf8.count <= Self.xmlPathByteCountMax else { return nil }
                    paths.append(path)
                    text = []
                }
                guard isEnd || tag.last == UInt8(ascii: "/") else { continue }
                guard let path = paths.popLast(), path.hasSuffix(name) else { return nil }
                if let text = text.take() {
                    textCount += 1
                    guard textCount <= Self.xmlTextCountMax else { return nil }
                    texts[path, default: []].append(String(decoding: text, as: UTF8.self))
                }
                if paths.isEmpty { return }
            }
        }
        return nil
    }

    subscript(path: String) -> String? { texts[path]?.first }

    func all(_ path: String) -> [String] { texts[path] ?? [] }

    /// Returns a slash and the local name.
    private static func name(in tag: ArraySlice<UInt8>) -> String? {
        let whole = tag.prefix { $0 > 0x20 && $0 != UInt8(ascii: "/") }
        guard let first = whole.first, first != UInt8(ascii: "!") else { return nil }
        let local = whole.lastIndex(of: UInt8(ascii: ":")).map { whole[($0 + 1)...] } ?? whole
        return "/" + String(decoding: local, as: UTF8.self)
    }

    private static let entities: [(String, Unicode.Scalar)] = [
        ("quot;", "\""), ("amp;", "&"), ("lt;", "<"), ("gt;", ">"), ("apos;", "'"),
    ]

    private static func unescaped(_ text: ArraySlice<UInt8>) -> [UInt8]? {
        var (rest, result) = (text, [UInt8]())
        while let plain = rest.take(through: "&") {
            var scalar = entities.first { rest.take($0.0) }?.1
            if scalar == nil, let radix = rest.take("#x") ? 16 : rest.take("#") ? 10 : nil,
                let digits = rest.take(through: ";")
            {
                scalar = UInt32(String(decoding: digits, as: UTF8.self), radix: radix).flatMap { Unicode.Scalar($0) }
            }
            guard let scalar else { return nil }
            result += plain + scalar.utf8
        }
        return result + rest
    }
}

extension ArraySlice<UInt8> {
    /// Removes all up to the end of the first `word`, and returns what stood before it.
    fileprivate mutating func take(through word: String) -> Self? {
        var rest = self
        while let first = word.utf8.first, let index = rest.firstIndex(of: first) {
            rest = rest[index...]
            if rest.take(word) {
                defer { self = rest }
                return self[..<index]
            }
            rest.removeFirst()
        }
        return nil
    }
}
