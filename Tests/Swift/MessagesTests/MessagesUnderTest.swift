import RaftoralProtobuf
import RaftoralTestMessages
import RaftoralMessages

/// One message type with its type forgotten, so that one test covers them all.
struct MessageUnderTest: Sendable, CustomStringConvertible {
    let name: String
    /// An encoded message with drawn values, as `encoded()` writes it.
    let draw: @Sendable (inout RandomValues) -> [UInt8]
    /// Decodes and encodes what came out; the flag tells whether decoding that gives the same again.
    let decode: @Sendable ([UInt8]) throws(DecodingFailure) -> (bytes: [UInt8], isStable: Bool)

    init<Value: ProtobufMessage>(_ type: Value.Type) {
        name = "\(type)"
        draw = { $0.message(Value.descriptor) }
        decode = { (bytes) throws(DecodingFailure) in
            let again = try Value(decoding: bytes).encoded()
            // By their bytes, because a number may be none, which equals nothing.
            return (again, try Value(decoding: again).encoded() == again)
        }
    }

    var description: String { name }

    static let all: [MessageUnderTest] = (AllMessages.types + AllTestMessages.types).map { MessageUnderTest($0) }
}
