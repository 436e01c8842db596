import RaftoralBase
import RaftoralCRequestCheck
import RaftoralProtobuf
import RaftoralRouter

// Swift's dictionaries take keys that Unicode calls equivalent as one. So a decoded map would lose one of two such entries.
extension RequestCheck {
    /// The node passes these on as bytes.
    private static let undecodedTypes: Set = ["temporal.api.common.v1.Header", "temporal.api.common.v1.Payload"]

    /// For a request that has passed the check, which bounds its depth.
    func refusal(ofEquivalentKeysIn request: [UInt8]) -> RequestRefusal? {
        guard let (path, key) = Self.equivalentKey(in: request[...], type.pointee) else { return nil }
        return RequestRefusal(
            reason: "\(path.suffix(5).joined(separator: ".")) has the key '\(key.shortened(to: 100))' in two Unicode "
                + "normalizations: send only one of them", path: path, isForMissingFeature: false)
    }

    private static func equivalentKey(in message: ArraySlice<UInt8>, _ type: raftoral_message_type)
        -> (path: [String], key: String)?
    {
        var (fields, keys) = (ProtobufFields(message), [UInt64: Set<String>]())
        while let (number, value) = try? fields.next() {
            guard number < type.field_count, case .bytes(let content) = value, case let rule = type.fields[Int(number)],
                rule.form == RAFTORAL_FORM_MESSAGE, case let typeName = String(cString: rule.type.pointee.name),
                !undecodedTypes.contains(typeName)
            else { continue }
            // The language guide of protobuf, "Maps": a map is a repeated message `…Entry`, whose first field is the key.
            if rule.is_repeated, typeName.hasSuffix("Entry") {
                let key = NumberedFields(content).text(1)
                let known = keys[number, default: []].insert(key).memberAfterInsert
                if !known.isExactly(key) { return ([String(cString: rule.name)], key) }
            }
            if let (path, key) = equivalentKey(in: content, rule.type.pointee) {
                return ([String(cString: rule.name)] + path, key)
            }
        }
        return nil
    }
}
