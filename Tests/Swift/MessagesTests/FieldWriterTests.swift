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

    func test_largeValuesKeepTheirPlacesAmongSmallOnes() {
        var random = SeededRandom(seed: 2)
        let sizes = [0, 5, 1_000, 9_000, (16 << 10) - 1, 16 << 10, 70_000]
        for _ in 0..<200 {
            let values = (1...6).map { [UInt8](repeating: $0, count: sizes.randomElement(using: &random) ?? 0) }
            var expected = ByteWriter()
            for value in values {
                var inner = ByteWriter()
                inner.append(UInt8(0x12))
                inner.append(string: value)
                expected.append(UInt8(0x0A))
                expected.append(string: inner.bytes)
            }
            func write(_ writer: inout FieldWriter) {
                for value in values.reversed() { writer.field(1) { $0.bytes(2, value) } }
            }
            var appended: [UInt8] = [7]
            FieldWriter.append(to: &appended, write)
            XCTAssertTrue(FieldWriter.encode(write) == expected.bytes, "\(values.map(\.count))")
            XCTAssertTrue(appended == [7] + expected.bytes, "\(values.map(\.count))")
        }
    }

    func test_aTokenIsReadAndRefusedAsByProtobufC() {
        var random = SeededRandom(seed: 3)
        func number() -> UInt64 { random.next() >> (random.next() % 70) }
        for _ in 0..<5_000 {
            var bytes = FieldWriter.encode { for field in (1...UInt64(5)).reversed() { $0.number(field, number()) } }
            for _ in 0..<number() % 3 where !bytes.isEmpty {
                let (index, byte) = (Int(number() % UInt64(bytes.count)), UInt8(truncatingIfNeeded: number()))
                bytes.replaceSubrange(index...index, with: repeatElement(byte, count: Int(number() % 3)))
            }
            let direct = Result { () throws(DecodingFailure) in try TaskToken(decoding: bytes) }
            XCTAssertEqual(direct, Result { () throws(DecodingFailure) in try TaskToken(stored: bytes) }, "\(bytes)")
        }
    }

    func test_varintsOfEveryLengthAreWritten() throws {
        var random = SeededRandom(seed: 1)
        let drawn: [UInt64] = (0..<640).map { random.next() >> UInt64($0 % 64) }
        let edges: [UInt64] = (0..<64).flatMap { [UInt64(1) << $0, (UInt64(1) << $0) - 1] }
        for value in drawn + edges + [.max] {
            var plain = ByteWriter()
            if value != 0 { for number in [300 << 3, value] { plain.append(varint: number) } }
            XCTAssertEqual(FieldWriter.encode { $0.number(300, value) }, plain.bytes)
        }
    }

    func test_aNULIsReplacedAtEachIndexOfATextOfEachLength() {
        for count in 0...50 {
            for index in 0...count {
                func text(_ odd: String) -> String {
                    (0..<count).map { $0 == index ? odd : String($0 % 36, radix: 36) }.joined()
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
