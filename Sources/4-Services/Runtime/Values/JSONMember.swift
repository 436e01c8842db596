import RaftoralBase

/// One member of a JSON object, with its bytes as they are. A decoded copy could change a number.
struct JSONMember {
    let key: String
    /// The key, the colon and the value.
    private let text: ArraySlice<UInt8>
    let isNull: Bool

    private static let quote = UInt8(ascii: "\"")

    /// - Parameter key: needs no escapes.
    init(null key: String) {
        self.key = key
        text = ArraySlice("\"\(key)\":null".utf8)
        isNull = true
    }

    private init?(_ text: ArraySlice<UInt8>, colon: Int) {
        let name = text[..<colon]
        if name.first == Self.quote, name.last == Self.quote, name.count >= 2, !name.contains(UInt8(ascii: "\\")) {
            key = String(decoding: name.dropFirst().dropLast(), as: UTF8.self)
        } else if let decoded = try? JSON.decode(String.self, Payload(data: Array(name))) {
            key = decoded
        } else {
            return nil
        }
        self.text = text
        isNull = text[colon...].dropFirst().first { $0 > 0x20 } == UInt8(ascii: "n")
    }

    /// Nil unless the payload looks like an object. It does not check the values.
    static func all(in payload: Payload) -> [JSONMember]? {
        let bytes = payload.data
        guard payload.encoding == Payload.jsonEncoding, let first = bytes.firstIndex(where: { $0 > 0x20 }),
            bytes[first] == UInt8(ascii: "{")
        else { return nil }
        var members: [JSONMember] = []
        var (start, depth, isInText, isEscaped) = (first + 1, 0, false, false)
        var colon: Int?
        for index in start..<bytes.count {
            let byte = bytes[index]
            if isInText {
                isInText = isEscaped || byte != quote
                isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
                continue
            }
            switch byte {
            case quote: isInText = true
            case UInt8(ascii: ":") where depth == 0: colon = index
            case UInt8(ascii: ",") where depth == 0, UInt8(ascii: "}") where depth == 0:
                if let found = colon.take() {
                    guard let member = JSONMember(bytes[start..<index], colon: found) else { return nil }
                    members.append(member)
                }
                if byte == UInt8(ascii: "}") { return members }
                start = index + 1
            case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
            case UInt8(ascii: "}"), UInt8(ascii: "]"): depth -= 1
            default: continue
            }
        }
        return nil
    }

    static func object(of members: [JSONMember]) -> Payload {
        var bytes = [UInt8(ascii: "{")]
        for member in members {
            if bytes.count > 1 { bytes.append(UInt8(ascii: ",")) }
            bytes += member.text
        }
        return Payload(data: bytes + [UInt8(ascii: "}")])
    }
}
