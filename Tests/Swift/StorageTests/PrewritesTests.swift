import RaftoralBase
import RaftoralReactor
import XCTest

@testable import RaftoralStorage

final class PrewritesTests: XCTestCase {
    private var prewrites = Prewrites()
    private var position: UInt64 = 0

    /// Returns how many zeros are written with 2 MiB of such batches.
    private func zeroCount(batchByteCount: UInt64) -> Int {
        var count = 0
        for _ in 0..<(2 << 20) / batchByteCount {
            let batch = position..<position + batchByteCount
            let zeros = prewrites.range(after: batch, byteCountMax: 64 << 10, fileEnd: 6 << 20)
            XCTAssertTrue(zeros.isEmpty || zeros.lowerBound >= batch.upperBound)
            XCTAssertLessThanOrEqual(zeros.upperBound, 6 << 20)
            (position, count) = (batch.upperBound, count + zeros.count)
        }
        return count
    }

    func testZerosAreWrittenOnceAndOnlyAheadOfSmallBatches() {
        XCTAssertEqual(zeroCount(batchByteCount: 512), 2 << 20, accuracy: 200_000)
        XCTAssertLessThanOrEqual(zeroCount(batchByteCount: 32 << 10), 128 << 10)
        XCTAssertEqual(zeroCount(batchByteCount: 512), 2 << 20, accuracy: 200_000)
    }

    func testAnExtendedFileHasZerosAlsoWhereItHadOtherBytes() throws {
        let (disk, path) = (FileDisk(), NSTemporaryDirectory() + "raftoral-zeros-\(UUID())")
        let file = try disk.open(path, .createNew)
        defer { try? disk.remove(path) }
        try file.write([1, 2, 3] as [UInt8], at: 0)
        var filled: UInt64 = 1
        try extendWithZeros(file, from: &filled, to: 5_000)
        try extendWithZeros(file, from: &filled, to: 20_000)
        XCTAssertEqual(filled, 20_000)
        XCTAssertEqual(
            try StateFiles.readPiece(path, at: 0, byteCountMax: 1 << 20, disk: disk),
            [1] + [UInt8](repeating: 0, count: 19_999))
    }
}
