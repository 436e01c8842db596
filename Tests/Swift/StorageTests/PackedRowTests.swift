import RaftoralBase
import XCTest

@testable import RaftoralStorage

final class PackedRowTests: XCTestCase {
    private var random = SeededRandom(seed: 1)

    private func noise(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) } }

    private func varints(_ values: UInt64...) -> [UInt8] {
        var writer = ByteWriter()
        for value in values { writer.append(varint: value) }
        return writer.bytes
    }

    private func field(_ number: UInt64, _ parts: [UInt8]...) -> [UInt8] {
        let content = Array(parts.joined())
        return varints(number << 3 | 2, UInt64(content.count)) + content
    }

    /// Signals, of which two at a time come from one entry.
    private var history: [UInt8] {
        (UInt64(126)...131).flatMap { (id: UInt64) -> [UInt8] in
            let nanoseconds = (id / 2 - 63) * 7_000_000
            let time = field(2, varints(8, 1_800_000_000), nanoseconds == 0 ? [] : varints(16, nanoseconds))
            return field(
                1, varints(8, id), time, varints(24, 26, 40, id / 2), field(26, field(1, Array("json/plain".utf8))))
        }
    }

    private func unpack(_ row: [UInt8], source: [UInt8]? = nil) throws -> [UInt8]? {
        try PackedRow.unpack(row) { _ in source }
    }

    private func damage(_ bytes: [UInt8]) -> [UInt8] {
        var bytes = random.next() % 8 == 0 ? Array(bytes.prefix(1 + Int(random.next() % UInt64(bytes.count)))) : bytes
        bytes[Int(random.next() % UInt64(bytes.count))] = random.next() % 4 == 0 ? 0 : noise(1)[0]
        return bytes
    }

    func test_theFormatNeverChanges() throws {
        XCTAssertEqual(StateFiles.checksumOf(RowDictionary.bytes), 0xF193_17CA)
        let stored: [UInt8] = [
            0, 2, 210, 1, 0, 0, 72, 245, 0, 0, 120, 126, 52, 128, 160, 241, 194, 177, 52, 63, 12, 10, 53, 52, 7, 1, 4,
            252, 133, 234, 195, 96, 200, 6, 144, 183, 168, 232, 212, 11,
        ]
        XCTAssertEqual(try unpack(stored), history)
    }

    func test_eventsOfAnyShapeComeBackByteForByte() throws {
        let history = history
        XCTAssertLessThan(
            PackedRow.pack(history, as: .events).count, PackedRow.pack(history, as: .message).count * 2 / 3)
        for _ in 0..<3_000 {
            let plain = [0x0A] + damage(damage(history)).dropFirst()
            XCTAssertEqual(try unpack(PackedRow.pack(Array(plain), as: .events)), Array(plain))
        }
    }

    func test_aDamagedRowIsRefusedOrHasTheSizeThatItClaims() throws {
        let source = field(1, noise(300))
        let repeated = PackedRow.Repeat(3..<303, source: .init(row: 1, offset: 3))
        let packed = PackedRow.pack(source + history, as: .events, repeats: [repeated])
        XCTAssertEqual(try unpack(packed, source: source), source + history)
        for _ in 0..<3_000 {
            let row = damage(packed)
            guard let plain = try unpack(row, source: source) else { continue }
            XCTAssertEqual(plain.count, row.withUnsafeBytes(PackedRow.plainByteCount))
        }
        XCTAssertNil(try unpack(packed), "the source is missing")
        XCTAssertNil(try unpack(packed, source: Array(source.dropLast())))
        XCTAssertNil(try unpack(packed, source: source + [UInt8](repeating: 1, count: 256 * 300)))
        XCTAssertNotEqual(try unpack(packed, source: packed), source + history, "a cycle is not followed")
    }

    func test_noRowUnpacksToMoreThanTheLimitOrThanItClaims() throws {
        let large = [UInt8](repeating: 1, count: PackedRow.packedRowByteCountMax + 1)
        XCTAssertEqual(PackedRow.pack(large, as: .message).count, large.count)
        for claim in [UInt64(large.count), 100, 1 << 62] {
            let header = varints(0, 1, claim, 0)
            let bomb = large.withUnsafeBytes { RowCompressor.compress($0, after: header, byteCountMax: 10_000) }
            XCTAssertNil(try unpack(try XCTUnwrap(bomb)))
        }
    }

    func test_theDataOfAPayloadIsFoundWholeEvenIfItIsProtobuf() {
        let (data, metadata) = (field(2, noise(300)) + noise(50), field(1, field(1, Array("encoding".utf8))))
        let message = field(
            7, varints(8, .max), field(2, field(1, metadata, field(2, data)), field(1, metadata, field(2, noise(255)))))
        XCTAssertEqual(LargePayload.all(in: message).map { Array(message[$0.range]) }, [data])
    }
}
