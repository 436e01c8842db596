import RaftoralCProtobuf

// protobuf-c visits every field of a message's descriptor twice, to measure and to pack. An event has 5 of 70 fields, so each
// field that a feature declares would cost all workflows time. Both functions take the descriptor from the message itself
// (`ProtobufCMessage.descriptor` in protobuf-c.h), so a message gets one that lists only the fields that it has.
extension FieldWriter {
    /// With fewer fields, a descriptor of its own costs more than it saves.
    private static let wideFieldCount = 6

    /// `raw` begins with a `ProtobufCMessage`. Afterwards it can only be measured and packed.
    @usableFromInline
    func narrow(_ raw: UnsafeMutableRawPointer) {
        let message = raw.assumingMemoryBound(to: ProtobufCMessage.self)
        guard let whole = message.pointee.descriptor, let fields = whole.pointee.fields else { return }
        let fieldCount = Int(whole.pointee.n_fields)
        guard fieldCount >= Self.wideFieldCount else { return }
        let places = allocate(UInt16.self, count: fieldCount)
        var count = 0
        for place in 0..<fieldCount where Self.mayBeSet(fields + place, in: raw) {
            places[count] = UInt16(truncatingIfNeeded: place)
            count &+= 1
        }
        let set = allocate(ProtobufCFieldDescriptor.self, count: count)
        for index in 0..<count { (set + index).initialize(to: fields[Int(places[index])]) }
        let narrow = allocate(ProtobufCMessageDescriptor.self, count: 1)
        narrow.initialize(to: whole.pointee)
        narrow.pointee.fields = UnsafePointer(set)
        narrow.pointee.n_fields = UInt32(truncatingIfNeeded: count)
        message.pointee.descriptor = UnsafePointer(narrow)
    }

    /// False only for a field that protobuf-c would leave out.
    @inline(__always)
    private static func mayBeSet(_ field: UnsafePointer<ProtobufCFieldDescriptor>, in raw: UnsafeRawPointer) -> Bool {
        let quantifier = Int(field.pointee.quantifier_offset)
        if field.pointee.flags & PROTOBUF_C_FIELD_FLAG_ONEOF.rawValue != 0 {
            return raw.loadUnaligned(fromByteOffset: quantifier, as: UInt32.self) == field.pointee.id
        }
        if field.pointee.label == PROTOBUF_C_LABEL_REPEATED {
            return raw.loadUnaligned(fromByteOffset: quantifier, as: Int.self) != 0
        }
        let value = raw + Int(field.pointee.offset)
        switch field.pointee.type {
        // Bytes begin with their length.
        case PROTOBUF_C_TYPE_MESSAGE, PROTOBUF_C_TYPE_STRING, PROTOBUF_C_TYPE_BYTES:
            return value.loadUnaligned(as: Int.self) != 0
        case PROTOBUF_C_TYPE_INT64, PROTOBUF_C_TYPE_UINT64:
            return value.loadUnaligned(as: UInt64.self) != 0
        case PROTOBUF_C_TYPE_INT32, PROTOBUF_C_TYPE_UINT32, PROTOBUF_C_TYPE_BOOL, PROTOBUF_C_TYPE_ENUM:
            return value.loadUnaligned(as: UInt32.self) != 0
        default:
            return true
        }
    }
}
