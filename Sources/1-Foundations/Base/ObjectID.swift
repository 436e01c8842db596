/// Names one object: `raftoral/object/CLASS/KEY`. The workflow id of a call adds `/ID`. Only this type reads and writes these forms.
///
/// In the key, `%` is written as `%25` and `/` as `%2F`. No other escape is valid, so each key has exactly one id.
package struct ObjectID: Sendable {
    package static let prefix = SDKName.objectPrefix
    /// The key of an object, in UTF-8.
    package static let objectKeyByteCountMax = 256
    private static let slash = UInt8(ascii: "/")
    private static let percent = UInt8(ascii: "%")

    package let className: String
    package let key: String

    package init(className: String, key: String) {
        self.className = className
        self.key = key
    }

    /// Nil unless `text` is the id of a valid object.
    package init?(_ text: String) {
        let parts = text.utf8.dropFirst(Self.prefix.utf8.count).split(separator: Self.slash)
        guard parts.count == 2 else { return nil }
        var key: [UInt8] = []
        var rest = parts[1]
        while let byte = rest.popFirst() {
            key.append(byte == Self.percent && rest.starts(with: "2F".utf8) ? Self.slash : byte)
            if byte == Self.percent { rest = rest.dropFirst(2) }
        }
        self.init(className: String(decoding: parts[0], as: UTF8.self), key: String(decoding: key, as: UTF8.self))
        guard problem == nil, self.text.utf8.elementsEqual(text.utf8) else { return nil }
    }

    package var text: String {
        var bytes = Array("\(Self.prefix)\(className)/".utf8)
        for byte in key.utf8 {
            switch byte {
            case Self.percent: bytes += "%25".utf8
            case Self.slash: bytes += "%2F".utf8
            default: bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    package func workflowID(ofCall id: String) -> String { "\(text)/\(id)" }

    /// Why no object can have this class or key.
    package var problem: String? {
        if className.isEmpty || className.utf8.contains(where: { $0 == Self.slash || $0 == 0 }) {
            return "the class of an object is empty, or has '/' or U+0000: give another name"
        }
        guard key.isEmpty || key.utf8.count > Self.objectKeyByteCountMax || key.utf8.contains(0) else { return nil }
        return
            "the key of an object has \(key.utf8.count) bytes: give 1 to \(Self.objectKeyByteCountMax) bytes without U+0000"
    }

    /// A call's workflow id without its `/ID`. Nil for an id of another form. It does not check the class and the key.
    package static func text(ofCall workflowID: String) -> String? {
        let bytes = workflowID.utf8
        guard bytes.starts(with: prefix.utf8),
            let classEnd = bytes.dropFirst(prefix.utf8.count).firstIndex(of: slash),
            let keyEnd = bytes[classEnd...].dropFirst().firstIndex(of: slash)
        else { return nil }
        return String(decoding: bytes[..<keyEnd], as: UTF8.self)
    }

    /// Whether a start asks for a call, well-formed or not. With another type than the class, the id is that of an ordinary workflow.
    package static func isCall(_ workflowID: String, type: String) -> Bool {
        workflowID.utf8.starts(with: prefix.utf8) && workflowID.utf8.starts(with: "\(prefix)\(type)/".utf8)
    }
}
