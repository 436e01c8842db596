import RaftoralBase
import RaftoralCMessages
import RaftoralCPublicAPI

extension Schema {
    /// Made when the process first needs it. Temporal's packages are the public ones, because the node's own descriptors have
    /// bytes in the place of payloads and failures.
    package static let embedded = Schema(descriptorSets: [
        bytes(raftoral_public_descriptor_set), bytes(raftoral_descriptor_set),
    ])

    private static func bytes(_ find: (UnsafeMutablePointer<Int>?) -> UnsafePointer<UInt8>?) -> [UInt8] {
        var count = 0
        let start = find(&count)
        return Array(UnsafeBufferPointer(start: start, count: count))
    }

    package func temporal(_ name: String) throws(JSONFailure) -> MessageType {
        guard let type = messages["temporal.api." + name] else { throw JSONFailure("\(name) has no descriptor") }
        return type
    }
}

extension Transcoder {
    /// Protobuf's own JSON, without Temporal's shorthand for payloads.
    package static var exact: Transcoder {
        var transcoder = Transcoder(schema: .embedded, requestByteCountMax: answerJSONByteCountMax)
        (transcoder.shorthandReading, transcoder.writesShorthand) = (.never, false)
        return transcoder
    }
}
