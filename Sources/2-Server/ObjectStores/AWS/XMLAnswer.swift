import RaftoralCExpat

/// The texts in an XML document of S3 or STS. Attributes and namespaces are ignored. A document type is refused, so no entity
/// can expand.
struct XMLAnswer: Sendable {
    /// The names of an XML element and those around it, in an answer of an object store.
    static let xmlPathByteCountMax = 256
    /// Elements with text in an answer of an object store.
    static let xmlTextCountMax = 50_000

    /// The elements without children, by paths such as `/Error/Code`.
    private let texts: [String: [String]]

    /// Fails unless the document is complete: a list that was cut must not pass for a short one.
    init?(_ bytes: [UInt8]) {
        // S3 keeps a connection alive with blanks, which XML does not allow before its declaration.
        let document = bytes.drop { $0 <= 0x20 }
        guard let byteCount = Int32(exactly: document.count), let parser = XML_ParserCreate(nil) else { return nil }
        defer { XML_ParserFree(parser) }
        let reader = Reader(parser)
        XML_SetUserData(parser, Unmanaged.passUnretained(reader).toOpaque())
        XML_SetStartDoctypeDeclHandler(parser) { reader, _, _, _, _ in Reader.at(reader)?.refuse() }
        XML_SetStartElementHandler(parser) { reader, name, _ in
            if let name { Reader.at(reader)?.begin(String(cString: name)) }
        }
        XML_SetCharacterDataHandler(parser) { reader, text, count in
            Reader.at(reader)?.text?.append(contentsOf: UnsafeRawBufferPointer(start: text, count: Int(count)))
        }
        XML_SetEndElementHandler(parser) { reader, _ in Reader.at(reader)?.end() }
        let status = document.withUnsafeBytes {
            XML_Parse(parser, $0.baseAddress?.assumingMemoryBound(to: CChar.self), byteCount, 1)
        }
        guard status == XML_STATUS_OK else { return nil }
        texts = reader.texts
    }

    subscript(path: String) -> String? { texts[path]?.first }

    func all(_ path: String) -> [String] { texts[path] ?? [] }
}

/// Collects what expat reports.
private final class Reader {
    private let parser: XML_Parser
    private var paths: [String] = []
    private var textCount = 0
    private(set) var texts: [String: [String]] = [:]
    /// The text of the innermost element, or nil once that has a child.
    var text: [UInt8]?

    init(_ parser: XML_Parser) { self.parser = parser }

    static func at(_ pointer: UnsafeMutableRawPointer?) -> Reader? {
        pointer.map { Unmanaged.fromOpaque($0).takeUnretainedValue() }
    }

    func refuse() { XML_StopParser(parser, 0) }

    func begin(_ name: String) {
        let path = "\(paths.last ?? "")/\(name.split(separator: ":").last ?? "")"
        guard path.utf8.count <= XMLAnswer.xmlPathByteCountMax else { return refuse() }
        paths.append(path)
        text = []
    }

    func end() {
        guard let path = paths.popLast(), let text = text.take() else { return }
        textCount += 1
        guard textCount <= XMLAnswer.xmlTextCountMax else { return refuse() }
        texts[path, default: []].append(String(decoding: text, as: UTF8.self))
    }
}
