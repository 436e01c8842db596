import RaftoralBase
import RaftoralCluster
import RaftoralProtoJSON

/// One line of the audit log.
struct AuditLine {
    typealias Fields = [(key: String, value: String)]

    /// A name or id in a line of the audit log, as JSON. A longer one is cut, and ends in `…`.
    static let auditFieldByteCountMax = 400
    /// No method has more. With the two names of the caller, a line stays below the 4,096 bytes that a pipe takes in one piece.
    private static let targetFieldCount = 6

    private var writer = JSONWriter()

    init(type: String, of node: NodeContext) {
        let (seconds, milliseconds) = node.clock.wallMilliseconds.quotientAndRemainder(dividingBy: 1_000)
        let time = CivilDate.text(seconds: seconds, fraction: "." + Int(milliseconds).padded(to: 3))
        writer.beginObject()
        add([("time", time), ("type", type), ("cluster", node.clusterID)])
        add("node", UInt64(node.id.rawValue))
    }

    mutating func add(_ fields: Fields) {
        for (key, value) in fields where !value.isEmpty {
            writer.name(key)
            writer.string(Self.bounded(value))
        }
    }

    mutating func add(_ key: String, _ number: UInt64) {
        writer.name(key)
        writer.literal(ArraySlice(String(number).utf8))
    }

    mutating func add(target: Fields) {
        writer.name("target")
        writer.beginObject()
        add(Array(target.prefix(Self.targetFieldCount)))
        writer.endObject()
    }

    mutating func finish() -> [UInt8] {
        writer.endObject()
        // The writer escapes only the controls of ASCII.
        if writer.bytes.allSatisfy({ $0 < 0x80 }) { return writer.bytes + [0x0A] }
        return Array(String(decoding: writer.bytes, as: UTF8.self).escapingControls().utf8) + [0x0A]
    }

    static func bounded(_ text: String) -> String {
        let escapeByteCount = 6
        guard text.utf8.count * escapeByteCount > auditFieldByteCountMax else { return text }
        var byteCount = 0
        let kept = text.unicodeScalars.prefix { scalar in
            byteCount += scalar.isObeyedByTerminals ? escapeByteCount : UTF8.width(scalar)
            if scalar == "\"" || scalar == "\\" { byteCount += 1 }
            return byteCount <= auditFieldByteCountMax
        }
        return byteCount <= auditFieldByteCountMax ? text : String(kept) + "…"
    }
}
