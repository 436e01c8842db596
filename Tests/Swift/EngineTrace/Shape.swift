import RaftoralCProtobuf
import RaftoralProtobuf

/// The fields of a message, as its descriptor of protobuf-c lists them.
struct Shape {
    struct Field {
        let descriptor: ProtobufCFieldDescriptor

        var name: String { String(cString: descriptor.name) }
        var number: UInt64 { UInt64(descriptor.id) }
        var type: ProtobufCType { descriptor.type }
        var isRepeated: Bool { descriptor.label == PROTOBUF_C_LABEL_REPEATED }
        /// Nil unless the field holds a message.
        var shape: Shape? { type == PROTOBUF_C_TYPE_MESSAGE ? Shape(descriptor: descriptor.descriptor) : nil }

        /// The values of an enum, in lower case and without the prefix that they share.
        var choices: [(name: String, number: Int32)] {
            guard type == PROTOBUF_C_TYPE_ENUM else { return [] }
            let list = descriptor.descriptor.load(as: ProtobufCEnumDescriptor.self)
            let values = UnsafeBufferPointer(start: list.values, count: Int(list.n_values))
            var names = values.map { String(cString: $0.name).lowercased().split(separator: "_")[...] }
            while names.allSatisfy({ $0.count > 1 && $0.first == names[0].first }) {
                names = names.map { $0.dropFirst() }
            }
            return zip(names, values).map { ($0.joined(separator: "_"), $1.value) }
        }
    }

    let name: String
    let fields: [Field]

    private init(descriptor: UnsafeRawPointer) {
        let message = descriptor.load(as: ProtobufCMessageDescriptor.self)
        name = String(cString: message.short_name)
        fields = UnsafeBufferPointer(start: message.fields, count: Int(message.n_fields)).map(Field.init)
    }

    /// Each struct of protobuf-c begins with the address of its descriptor.
    init<Message: ProtobufMapped>(_ type: Message.Type) {
        let raw = UnsafeMutablePointer<Message.Raw>.allocate(capacity: 1)
        defer { raw.deallocate() }
        Message.initialize(raw)
        self.init(descriptor: UnsafeRawPointer(raw).load(as: UnsafeRawPointer.self))
    }

    /// The way to the nearest field of this name. `start_timer` also finds `start_timer_command_attributes`.
    func path(to name: String) -> [Field]? {
        var paths = fields.map { [$0] }
        for _ in 0..<4 {
            let names = [name, name + "_command_attributes"]
            if let found = paths.first(where: { names.contains($0[$0.count - 1].name) }) { return found }
            paths = paths.flatMap { path in (path[path.count - 1].shape?.fields ?? []).map { path + [$0] } }
        }
        return nil
    }
}
