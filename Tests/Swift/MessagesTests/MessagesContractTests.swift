import RaftoralCProtobuf
import RaftoralTestMessages
import XCTest

@testable import RaftoralMessages

/// What the codec relies on in the contract itself.
final class MessagesContractTests: XCTestCase {
    /// Decoding descends one stack frame per level of known messages, so no message may contain itself.
    func test_messagesNestToABoundedDepth() throws {
        for type in AllMessages.types + AllTestMessages.types {
            XCTAssertLessThanOrEqual(try Self.depth(type.descriptor, within: []), 8, "\(type)")
        }
    }

    private struct SelfContainment: Error { var message: String }

    private static func depth(
        _ descriptor: UnsafePointer<ProtobufCMessageDescriptor>,
        within path: [UnsafePointer<ProtobufCMessageDescriptor>]
    ) throws -> Int {
        if path.contains(descriptor) { throw SelfContainment(message: String(cString: descriptor.pointee.name)) }
        var deepest = 0
        for index in 0..<Int(descriptor.pointee.n_fields) {
            let field = descriptor.pointee.fields[index]
            // Messages and enumerations have a description, which begins with what it is.
            guard let inner = field.descriptor,
                inner.load(as: UInt32.self) == PROTOBUF_C__MESSAGE_DESCRIPTOR_MAGIC
            else { continue }
            let next = inner.assumingMemoryBound(to: ProtobufCMessageDescriptor.self)
            deepest = max(deepest, try depth(next, within: path + [descriptor]))
        }
        return deepest + 1
    }
}
