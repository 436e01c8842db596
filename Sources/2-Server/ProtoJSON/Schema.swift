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
            let files = NumberedFields(set[...]).parts(FileSetField.file).filter {
                !packages.contains($0.text(FileField.package))
            }
            for file in files {
                let package = file.text(FileField.package)
                packages.insert(package)
                add(messages: file.parts(FileField.messageType), enums: file.parts(FileField.enumType), in: package)
                services += file.parts(FileField.service).map { (package, $0) }
            }
        }
        for field in messages.values.flatMap(\.fields) {
            (field.message, field.enumeration) = (messages[field.typeName], enums[field.typeName])
        }
        for (package, service) in services {
            methods += service.parts(ServiceField.method).map { method in
                MethodType(
                    path: "/\(package).\(service.text(ServiceField.name))/\(method.text(MethodField.name))",
                    request: messages[method.typeName(MethodField.inputType)],
                    answer: messages[method.typeName(MethodField.outputType)],
                    rules: method.parts(MethodField.options).flatMap(Self.rules))
            }
        }
    }

    private func add(messages: [NumberedFields], enums: [NumberedFields], in scope: String) {
        for message in messages {
            let name = "\(scope).\(message.text(MessageField.name))"
            self.messages[name] = MessageType(name, message)
            add(messages: message.parts(MessageField.nestedType), enums: message.parts(MessageField.enumType), in: name)
        }
        for one in enums { self.enums["\(scope).\(one.text(EnumField.name))"] = EnumType(one) }
    }

    /// The option `google.api.http`, with its additional bindings (google/api/http.proto).
    private static func rules(in options: NumberedFields) -> [HTTPRule] {
        // No package that `make proto` uses has the descriptor of that file.
        let (option, body, bindings): (UInt64, UInt64, UInt64) = (72_295_728, 7, 11)
        let verbs: [(UInt64, String)] = [(2, "GET"), (3, "PUT"), (4, "POST"), (5, "DELETE"), (6, "PATCH")]
        return options.parts(option).flatMap { [$0] + $0.parts(bindings) }.flatMap { rule in
            verbs.filter { rule.has($0.0) }.map { HTTPRule(verb: $1, template: rule.text($0), hasBody: rule.has(body)) }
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
    /// The places in `fields`, by both names of each.
    let places: NameTable

    fileprivate init(_ name: String, _ descriptor: NumberedFields) {
        self.name = name
        let fields = descriptor.parts(MessageField.field).map(FieldType.init).ordered { $0.number < $1.number }
        self.fields = fields
        places = NameTable(fields.enumerated().flatMap { [($1.name, $0), ($1.jsonName, $0)] })
        numbers = fields.map(\.number)
        form =
            switch name {
            case "google.protobuf.Timestamp": .timestamp
            case "google.protobuf.Duration": .duration
            case "google.protobuf.FieldMask": .fieldMask
            case "google.protobuf.Any": .any
            case "temporal.api.common.v1.Payload", "raftoral.ObjectValue": .payload
            case "temporal.api.common.v1.Payloads": .payloads
            case _ where name.hasPrefix("google.protobuf.") && fields.map(\.name) == ["value"]: .wrapper
            default:
                descriptor.parts(MessageField.options).contains { $0.number(MessageOptionsField.mapEntry) == 1 }
                    ? .mapEntry : .plain
            }
    }

    /// By its name in the .proto file or in JSON.
    func field(named name: String) -> FieldType? { places[name].map { fields[$0] } }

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
    @exclusivity(unchecked) fileprivate(set) var message: MessageType?
    @exclusivity(unchecked) fileprivate(set) var enumeration: EnumType?

    fileprivate init(_ descriptor: NumberedFields) {
        name = descriptor.text(MemberField.name)
        jsonName = descriptor.has(MemberField.jsonName) ? descriptor.text(MemberField.jsonName) : lowerCamel(name)
        jsonNameBytes = Array(jsonName.utf8)
        number = descriptor.number(MemberField.number) ?? 0
        isRepeated = descriptor.number(MemberField.label) == 3
        kind = descriptor.number(MemberField.type).flatMap(Kind.init) ?? .group
        typeName = descriptor.typeName(MemberField.typeName)
        oneof = descriptor.number(MemberField.oneofIndex)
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
    let numbers: NameTable

    fileprivate init(_ descriptor: NumberedFields) {
        name = descriptor.text(EnumField.name)
        let values = descriptor.parts(EnumField.value).map {
            ($0.text(EnumValueField.name), Int32(truncatingIfNeeded: $0.number(EnumValueField.number) ?? 0))
        }
        numbers = NameTable(values.map { ($0, Int($1)) })
        for (name, number) in values where names[number] == nil { names[number] = Array(name.utf8) }
    }

    /// As at Temporal, `Workflow` and `WORKFLOW` also stand for `TASK_QUEUE_TYPE_WORKFLOW`.
    func number(of text: String) -> Int? {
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
