import RaftoralCRequestCheck
import RaftoralProtobuf

// U+0000 is valid in a text of protobuf, but no release can decode it from the log. A text for people gets U+FFFD in its place.
// Ids and names stay refused: two of them would become one.
extension RequestCheck {
    /// `value` is that of a map, such as a header.
    private static let freeTexts: Set = [
        "reason", "identity", "description", "notes", "pause", "unpause", "control", "message", "stack_trace", "value",
    ]
    /// Each level copies the request, and the node decodes no text that lies deeper.
    private static let searchedLevelCount = 8

    /// For a request that has passed the check. Nil: no free text has U+0000.
    func replacingNUL(in request: [UInt8]) -> [UInt8]? { Self.replacingNUL(in: request[...], type.pointee, level: 1) }

    private static func replacingNUL(in message: ArraySlice<UInt8>, _ type: raftoral_message_type, level: Int)
        -> [UInt8]?
    {
        var (fields, result) = (ProtobufFields(message), [UInt8]())
        var (start, copiedEnd) = (message.startIndex, message.startIndex)
        while let (number, value) = try? fields.next() {
            let end = message.endIndex - fields.leftByteCount
            defer { start = end }
            guard number < type.field_count, case .bytes(let content) = value,
                let replaced = replacingNUL(in: content, type.fields[Int(number)], level: level)
            else { continue }
            result += message[copiedEnd..<start]
            result.appendField(number, replaced)
            copiedEnd = end
        }
        return result.isEmpty ? nil : result + message[copiedEnd...]
    }

    private static func replacingNUL(in content: ArraySlice<UInt8>, _ rule: raftoral_field_rule, level: Int) -> [UInt8]?
    {
        if rule.form == RAFTORAL_FORM_MESSAGE, level < searchedLevelCount {
            return replacingNUL(in: content, rule.type.pointee, level: level + 1)
        }
        guard rule.form == RAFTORAL_FORM_TEXT, content.contains(0), freeTexts.contains(String(cString: rule.name))
        else { return nil }
        let replacement = Array("\u{FFFD}".utf8)
        return content.reduce(into: []) { text, byte in if byte == 0 { text += replacement } else { text.append(byte) }
        }
    }
}
