import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// A history from outside can name any caller, so its callers must not look like those that this cluster has authenticated.
enum ImportedCallers {
    private static let mark = "imported:"

    /// Begins the type of each event's principal with the mark. All other bytes stay, also malformed ones, which the reader refuses.
    static func marking(_ history: [UInt8]) -> [UInt8] {
        replacing(HistoryField.events, in: history[...]) { event in
            replacing(EventField.principal, in: event) { principal in
                let claimed = NumberedFields(principal)
                let type = claimed.text(PrincipalField.type)
                return FieldWriter.encode {
                    $0.text(PrincipalField.name, claimed.text(PrincipalField.name))
                    $0.text(PrincipalField.type, type.hasPrefix(mark) ? type : mark + type)
                }
            }
        }
    }

    private static func replacing(
        _ number: UInt64, in message: ArraySlice<UInt8>, by change: (ArraySlice<UInt8>) -> [UInt8]
    ) -> [UInt8] {
        var fields = ProtobufFields(message)
        var rest = message
        var result: [UInt8] = []
        while let (field, value) = try? fields.next() {
            if field == number, case .bytes(let content) = value {
                let changed = change(content)
                FieldWriter.append(to: &result) { $0.bytes(number, changed) }
            } else {
                // `dropLast` would be that of `Sequence` here, which copies byte by byte.
                result += rest[..<(rest.endIndex - fields.leftByteCount)]
            }
            rest = rest.suffix(fields.leftByteCount)
        }
        return result + rest
    }
}
