import Foundation
import Raftoral

/// The flag `--objects`, as Tests/Python/functions/banks.py gives it.
struct BankOptions: Decodable {
    /// The class of another worker.
    struct Abroad: Decodable {
        var name: String
        var queue: String
    }

    /// Names the class and the workflows, because the tests of one server share its namespace.
    var queue: String
    var address: String
    var namespace: String
    var abroad: Abroad?
    var sealed: Bool?
    var store: String?
    /// 2: the state has a further property.
    var model: Int?
    var fixed: Bool?

    static let given = flag("--objects").map { try! JSONDecoder().decode(Self.self, from: Data($0.utf8)) }
}

/// Any JSON value whose numbers are exact.
enum Value: Codable, Equatable, Sendable {
    case null
    case integer(Int)
    case number(Double)
    case text(String)
    case list([Value])
    case object([String: Value])

    init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        if container.decodeNil() {
            self = .null
        } else if let list = try? container.decode([Value].self) {
            self = .list(list)
        } else if let text = try? container.decode(String.self) {
            self = .text(text)
        } else if let integer = try? container.decode(Int.self) {
            self = .integer(integer)
        } else if let number = try? container.decode(Double.self) {
            self = .number(number)
        } else {
            self = .object(try container.decode([String: Value].self))
        }
    }

    init(encoding value: some Encodable) throws {
        self = try JSONDecoder().decode(Self.self, from: JSONEncoder().encode(value))
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .integer(let integer): try container.encode(integer)
        case .number(let number): try container.encode(number)
        case .text(let text): try container.encode(text)
        case .list(let list): try container.encode(list)
        case .object(let object): try container.encode(object)
        }
    }

    var list: [Value] { if case .list(let list) = self { list } else { [] } }
    var text: String? { if case .text(let text) = self { text } else { nil } }
    var integer: Int { if case .integer(let integer) = self { integer } else { 0 } }

    var seconds: Duration? {
        switch self {
        case .integer(let integer): .seconds(integer)
        case .number(let number): .seconds(number)
        default: nil
        }
    }

    subscript(index: Int) -> Value { index < list.count ? list[index] : .null }
    subscript(key: String) -> Value { if case .object(let object) = self { object[key] ?? .null } else { .null } }
}

/// The codec of Tests/Python/functions/sealing.py: a `temporal.api.common.v1.Payload`, backwards.
struct Sealing: PayloadCodec {
    func encode(_ payload: Payload) -> Payload {
        let metadata = field(1, Array("encoding".utf8)) + field(2, Array(payload.encoding.utf8))
        return Payload(encoding: "binary/sealed", data: (field(1, metadata) + field(2, payload.data)).reversed())
    }

    func decode(_ payload: Payload) -> Payload {
        guard payload.encoding == "binary/sealed" else { return payload }
        var rest = Array(payload.data.reversed())[...]
        while let tag = rest.popFirst() {
            let digits = rest.prefix { $0 >= 0x80 }.count + 1
            let count = rest.prefix(digits).reversed().reduce(0) { $0 << 7 | Int($1 & 0x7F) }
            if tag >> 3 == 2 { return Payload(data: Array(rest.dropFirst(digits).prefix(count))) }
            rest = rest.dropFirst(digits + count)
        }
        return Payload(data: Array("null".utf8))
    }

    private func field(_ number: UInt8, _ bytes: [UInt8]) -> [UInt8] {
        let parts = sequence(first: bytes.count) { $0 < 0x80 ? nil : $0 >> 7 }
        return [number << 3 | 2] + parts.map { UInt8($0 & 0x7F) | ($0 < 0x80 ? 0 : 0x80) } + bytes
    }
}
