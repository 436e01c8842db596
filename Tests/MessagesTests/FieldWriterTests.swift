import RaftoralBase
import RaftoralCProtobuf
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTestMessages
import XCTest

final class FieldWriterTests: XCTestCase {
    /// They leave out the empty history of a task without a token.
    private static let withWorkflowTask: Set = [
        "PollWorkflowTaskQueueResponse", "RespondWorkflowTaskCompletedResponse", "StartWorkflowExecutionResponse",
        "ExecuteMultiOperationResponse",
    ]

    /// Replicas of all releases must encode an event alike, and releases up to 0.2.0 pack with protobuf-c.
    func test_everyMessageHasTheBytesThatProtobufCPacks() throws {
        var comparedCount = 0
        let types =
            AllMessages.types + AllTemporalMessages.types + AllEngineMessages.types + AllOperatorMessages.types
            + AllTestMessages.types
        for type in types {
            let (message, descriptor) = (MessageUnderTest(type), type.descriptor)
            for seed in 0..<UInt64(30) {
                var values = RandomValues(seed: seed, fill: .something)
                // Drawn values do not fit all fields that have a type of their own.
                let drawn = message.draw(&values)
                guard let written = try? message.decode(drawn).bytes else { continue }
                XCTAssertEqual(written, try repacked(written, descriptor), "\(message), seed \(seed)")
                if Self.withWorkflowTask.contains(message.name) { continue }
                // Only what is required or always sent may be added, and nothing is lost.
                let packed = try repacked(drawn, descriptor)
                XCTAssertTrue(written == packed || written.count > packed.count, "\(message), seed \(seed)")
                comparedCount += 1
            }
        }
        XCTAssertGreaterThan(comparedCount, 25 * types.count)
    }

    private func repacked(_ bytes: [UInt8], _ descriptor: UnsafePointer<ProtobufCMessageDescriptor>) throws -> [UInt8] {
        let raw = try XCTUnwrap(protobuf_c_message_unpack(descriptor, nil, bytes.count, bytes))
        defer { protobuf_c_message_free_unpacked(raw, nil) }
        var packed = [UInt8](repeating: 0, count: protobuf_c_message_get_packed_size(raw))
        protobuf_c_message_pack(raw, &packed)
        return packed
    }

    func test_aMessageSurvivesEachGrowthOfTheBuffer() throws {
        for count in Array(950...1_050) + Array(stride(from: 3_000, to: 12_000, by: 37)) + [3 << 20] {
            let value = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
            let request = PutRequest(
                key: String(repeating: "k", count: count % 5_000), value: value, requestID: "a\0b")
            var expected = request
            expected.requestID = "a\u{FFFD}b"
            XCTAssertEqual(try PutRequest(decoding: request.encoded()), expected)
        }
    }

    func test_varintsOfEveryLengthAreWritten() throws {
        for value in (0..<64).flatMap({ [UInt64(1) << $0, (UInt64(1) << $0) - 1] }) + [.max] {
            var plain = ByteWriter()
            if value != 0 { for number in [300 << 3, value] { plain.append(varint: number) } }
            XCTAssertEqual(FieldWriter.encode { $0.number(300, value) }, plain.bytes)
        }
    }

    func test_aNULIsReplacedAtEachIndexOfATextOfEachLength() {
        for count in 0...20 {
            for index in 0...count {
                func text(_ odd: String) -> String {
                    (0..<count).map { $0 == index ? odd : String($0, radix: 36) }.joined()
                }
                let expected = Array(text("\u{FFFD}").utf8)
                XCTAssertEqual(FieldWriter.encode { $0.text(1, text("\0")) }, [0x0A, UInt8(expected.count)] + expected)
            }
        }
    }

    func test_aChangeOfASharedMessageLeavesItsCopies() {
        let first = Temporal.StartWorkflowExecutionRequest(workflowID: "a", taskQueue: .init(name: "q"))
        var second = first
        second.taskQueue?.name = "r"
        XCTAssertEqual([first.taskQueue?.name, second.taskQueue?.name, second.workflowID], ["q", "r", "a"])
        XCTAssertNotEqual(first, second)
    }

    func test_aFieldIsFoundWithoutDecoding_andNotInAMessageThatIsCutOff() {
        let bytes = FieldWriter.encode {
            $0.bytes(200, [7, 8])
            $0.bytes(2, [1])
            $0.number(1, .max)
        }
        bytes.withUnsafeBytes { message in
            XCTAssertEqual(message.protobufField(200).map(Array.init), [7, 8])
            XCTAssertNil(message.protobufField(1))
            XCTAssertNil(message.protobufField(3))
            for end in 0..<message.count {
                XCTAssertNil(UnsafeRawBufferPointer(rebasing: message[..<end]).protobufField(200))
            }
        }
    }
}
