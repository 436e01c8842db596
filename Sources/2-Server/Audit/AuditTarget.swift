import RaftoralBase
import RaftoralProtobuf
import RaftoralRouter

/// Reads what a call of one method acts on. Only the fields that scripts/messages/audit_targets.py lists can be reached.
struct AuditTarget {
    private typealias Place = (key: String, path: [UInt64])

    private let asked: [Place]
    private let answered: [Place]
    private let hasDefaultNamespace: Bool

    init(_ method: Method) {
        asked = Self.places(method.target)
        answered = Self.places(method.answeredTarget)
        hasDefaultNamespace = method.namespace == .existing
    }

    private static func places(_ text: String) -> [Place] {
        text.split(separator: " ").map { place in
            let parts = place.split { $0 == "=" || $0 == "." }
            return (String(parts[0]), parts.dropFirst().compactMap { UInt64($0) })
        }
    }

    func read(_ call: AuditedCall) -> AuditLine.Fields {
        var fields: AuditLine.Fields = []
        func add(_ places: [Place], in message: [UInt8]) {
            for (key, path) in places where !fields.contains(where: { $0.key == key }) {
                var text: [UInt8] = []
                Self.collect(path[...], in: message[...], into: &text)
                if !text.isEmpty { fields.append((key, String(decoding: text, as: UTF8.self))) }
            }
        }
        switch call.request {
        case .unread, .other: break
        case .refused(let bytes): add(asked, in: bytes)
        case .decoded(let request):
            // The caller's own bytes could repeat a field, and so show another target than the handler has got.
            add(asked, in: request.encoded())
            if hasDefaultNamespace, fields.first?.key != "namespace" {
                fields.insert(("namespace", defaultNamespace), at: 0)
            }
        }
        let askedCount = fields.count
        add(answered, in: call.answer ?? [])
        // A namespace that was deleted by its id is answered as `NAME-deleted-SUFFIX`, and people search for its name.
        for place in askedCount..<fields.count where fields[place].key == "namespace" {
            let parts = fields[place].value.split(separator: "-", omittingEmptySubsequences: false)
            fields[place].value = parts.dropLast(2).joined(separator: "-")
        }
        return fields
    }

    /// Joins the values of a list with commas, and stops once they are longer than a line shows.
    private static func collect(_ path: ArraySlice<UInt64>, in message: ArraySlice<UInt8>, into text: inout [UInt8]) {
        var fields = ProtobufFields(message)
        while text.count <= AuditLine.auditFieldByteCountMax, let (number, value) = try? fields.next() {
            guard number == path.first else { continue }
            if path.count > 1 {
                if case .bytes(let inner) = value { collect(path.dropFirst(), in: inner, into: &text) }
                continue
            }
            if !text.isEmpty { text.append(UInt8(ascii: ",")) }
            switch value {
            case .bytes(let bytes): text += bytes.prefix(AuditLine.auditFieldByteCountMax + 1)
            case .number(let number): text += String(number).utf8
            }
        }
    }
}
