import RaftoralBase
import RaftoralProtobuf

/// Messages, enums and methods, read from encoded `FileDescriptorSet`s (google/protobuf/descriptor.proto).
///
/// Unchecked, as its types are: nothing changes after `init`. Types refer to each other in cycles, so a schema is for keeps.
package final class Schema: @unchecked Sendable {
    /// By their full names.
    package private(set) var messages: [String: MessageType] = [:]
    package private(set) var methods: [MethodType] = []
    private var enums: [String: EnumType] = [:]

    /// Of two packages with the same name, that of the earlier set counts.
    package init(descriptorSets: [[UInt8]]) {
        var packages: Set<String> = []
        var services: [(package: String, NumberedFields)] = []
        for set in descriptorSets {
            let files = NumberedFields(set[...]).parts(1).filter { !packages.contains($0.text(2)) }
            for file in files {
                let package = file.text(2)
                packages.insert(package)
                add(messages: file.parts(4), enums: file.parts(5), in: package)
                services += file.parts(6).map { (package, $0) }
            }
        }
        for field in messages.values.flatMap(\.fields) {
            (field.message, field.enumeration) = (messages[field.typeName], enums[field.typeName])
        }
        for (package, service) in services {
            methods += service.parts(2).map { method in
                MethodType(
                    path: "/\(package).\(service.text(1))/\(method.text(1))", request: messages[method.typeName(2)],
                    answer: messages[method.typeName(3)], rules: method.parts(4).flatMap(Self.rules))
            }
        }
    }

    private func add(messages: [NumberedFields], enums: [NumberedFields], in scope: String) {
        for message in messages {
            let name = "\(scope).\(message.text(1))"
            self.messages[name] = MessageType(name, message)
            add(messages: message.parts(3), enums: message.parts(4), in: name)
        }
        for one in enums { self.enums["\(scope).\(one.text(1))"] = EnumType(one) }
    }

    /// The option `google.api.http`, with its additional bindings (google/api/http.proto).
    private static func rules(in options: NumberedFields) -> [HTTPRule] {
        let verbs: [(UInt64, String)] = [(2, "GET"), (3, "PUT"), (4, "POST"), (5, "DELETE"), (6, "PATCH")]
        return options.parts(72_295_728).flatMap { [$0] + $0.parts(11) }.flatMap { rule in
            verbs.filter { rule.has($0.0) }.map { HTTPRule(verb: $1, template: rule.text($0), hasBody: rule.has(7)) }
        }
    }
}

package struct HTTPRule: Sendable {
    package let verb: String
    /// A path with fields in braces, such as `/namespaces/{namespace}`.
    package let template: String
    /// The body is the request, without the fields of the path.
    package let hasBody: Bool
}

package struct MethodType: Sendable {
    /// `/package.Service/Method`
    package let path: String
    /// Nil: the schema does not have it.
    package let request: MessageType?
    package let answer: MessageType?
    package let rules: [HTTPRule]
}

package final class MessageType: @unchecked Sendable {
    /// Messages whose JSON is no object of their fields.
    enum Form { case plain, mapEntry, timestamp, duration, fieldMask, any, wrapper, payload, payloads }

    package let name: String
    let form: Form
    /// By their numbers.
    let fields: [FieldType]
    private let numbers: [UInt64]
    private let byName: [String: FieldType]

    fileprivate init(_ name: String, _ descriptor: NumberedFields) {
        self.name = name
        let fields = descriptor.parts(2).map(FieldType.init).ordered { $0.number < $1.number }
        self.fields = fields
        byName = Dictionary(fields.flatMap { [($0.name, $0), ($0.jsonName, $0)] }) { first, _ in first }
        numbers = fields.map(\.number)
        form =
            switch name {
            case "google.protobuf.Timestamp": .timestamp
            case "google.protobuf.Duration": .duration
            case "google.protobuf.FieldMask": .fieldMask
            case "google.protobuf.Any": .any
            case "temporal.api.common.v1.Payload": .payload
            case "temporal.api.common.v1.Payloads": .payloads
            case _ where name.hasPrefix("google.protobuf.") && fields.map(\.name) == ["value"]: .wrapper
            default: descriptor.parts(7).contains { $0.number(7) == 1 } ? .mapEntry : .plain
            }
    }

    /// By its name in the .proto file or in JSON.
    func field(named name: String) -> FieldType? { byName[name] }

    /// In `fields`.
    func place(of number: UInt64) -> Int? { numbers.firstIndex(of: number) }

    /// As the value of an `Any`, its JSON is in the member `value` instead of beside `@type`.
    var isWellKnown: Bool { ![.plain, .payload, .payloads].contains(form) }
}

final class FieldType {
    /// `FieldDescriptorProto.Type`
    enum Kind: UInt64 {
        case double = 1
        case float, int64, uint64, int32, fixed64, fixed32, bool, string, group, message, bytes, uint32, enumeration
        case sfixed32, sfixed64, sint32, sint64

        /// In bytes; nil: a varint, or with a length.
        var fixedWidth: Int? {
            switch self {
            case .double, .fixed64, .sfixed64: 8
            case .float, .fixed32, .sfixed32: 4
            default: nil
            }
        }

        var hasLength: Bool { self == .string || self == .bytes || self == .message }
    }

    let name: String
    let jsonName: String
    let jsonNameBytes: [UInt8]
    let number: UInt64
    let kind: Kind
    let isRepeated: Bool
    /// A field that is `optional` has a oneof of its own.
    let oneof: UInt64?
    fileprivate let typeName: String
    fileprivate(set) var message: MessageType?
    fileprivate(set) var enumeration: EnumType?

    fileprivate init(_ descriptor: NumberedFields) {
        name = descriptor.text(1)
        jsonName = descriptor.has(10) ? descriptor.text(10) : lowerCamel(name)
        jsonNameBytes = Array(jsonName.utf8)
        number = descriptor.number(3) ?? 0
        isRepeated = descriptor.number(4) == 3
        kind = descriptor.number(5).flatMap(Kind.init) ?? .group
        typeName = descriptor.typeName(6)
        oneof = descriptor.number(9)
    }

    /// The key and the value, if it is a map.
    var mapFields: (key: FieldType, value: FieldType)? {
        guard let message, message.form == .mapEntry, message.fields.count == 2 else { return nil }
        return (message.fields[0], message.fields[1])
    }
}

final class EnumType {
    let name: String
    private(set) var names: [Int32: [UInt8]] = [:]
    private var numbers: [String: Int32] = [:]

    fileprivate init(_ descriptor: NumberedFields) {
        name = descriptor.text(1)
        for value in descriptor.parts(2) {
            let number = Int32(truncatingIfNeeded: value.number(2) ?? 0)
            numbers[value.text(1)] = number
            if names[number] == nil { names[number] = Array(value.text(1).utf8) }
        }
    }

    /// As at Temporal, `Workflow` and `WORKFLOW` also stand for `TASK_QUEUE_TYPE_WORKFLOW`.
    func number(of text: String) -> Int32? {
        if let number = numbers[text] { return number }
        let prefix = snakeCase(name).dropFirst().uppercased()
        return numbers[prefix + snakeCase(text).uppercased()] ?? numbers[prefix + "_" + text]
    }
}

func lowerCamel(_ name: String) -> String {
    let words = name.split(separator: "_", omittingEmptySubsequences: false)
    return String(words[0]) + words.dropFirst().map { $0.prefix(1).uppercased() + String($0.dropFirst()) }.joined()
}

func snakeCase(_ name: String) -> String { name.map { $0.isUppercase ? "_" + $0.lowercased() : String($0) }.joined() }

extension NumberedFields {
    /// Without the dot in front.
    fileprivate func typeName(_ number: UInt64) -> String { String(text(number).dropFirst()) }
}
