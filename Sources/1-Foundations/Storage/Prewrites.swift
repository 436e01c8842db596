import RaftoralBase

/// Decides where the log writes zeros ahead of its batches.
///
/// The first write to allocated space changes the file's metadata, which `fdatasync` then has to write too. Zeros that are written ahead
/// save many small batches that delay. Under large batches they would double the bytes written, and save little.
struct Prewrites {
    /// The log writes zeros ahead while its recent batches are smaller than this on average.
    private static let smallBatchByteCountMax = 4 << 10

    private var averageByteCount = 0
    /// The end of the zeros that were last written to the active segment.
    private var end: UInt64 = 0

    mutating func beginSegment() { end = 0 }

    /// Returns where to write zeros together with this batch. The range is empty for most batches.
    mutating func range(after batch: Range<UInt64>, byteCountMax: UInt64, fileEnd: UInt64) -> Range<UInt64> {
        averageByteCount += (batch.count - averageByteCount) / 32
        let start = DiskUnit.ceiling(batch.upperBound)
        guard averageByteCount < Self.smallBatchByteCountMax, start > end, start < fileEnd else { return 0..<0 }
        end = min(start + byteCountMax, fileEnd)
        return start..<end
    }
}
