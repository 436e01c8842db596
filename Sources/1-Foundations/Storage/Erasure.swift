import RaftoralBase

extension DiskFile {
    /// Makes zeros of what an incomplete or refused batch has left in `range`, durably. From offset 0 that includes the segment's header.
    ///
    /// A write may transfer any part of its bytes before the next one fails (write(2), "Return value"). So the parts go from the last
    /// to the first: `LogRecovery` takes each state between for the whole batch or an incomplete write, and none for damage.
    func eraseBatch(in range: Range<UInt64>) throws(DiskError) {
        let headerStart = range.lowerBound == 0 ? UInt64(LogFormat.segmentHeaderByteCount) : range.lowerBound
        let bodyStart = headerStart + UInt64(LogFormat.batchHeaderByteCount)
        let end = try batchHeader(at: headerStart).map { headerStart + UInt64($0.byteCount) }
        let trailer = end.map { $0 - UInt64(LogFormat.trailerByteCount)..<$0 } ?? 0..<0
        for part in [trailer, bodyStart..<UInt64.max, headerStart..<bodyStart, range.lowerBound..<headerStart] {
            let part = part.clamped(to: range)
            guard !part.isEmpty else { continue }
            var start = part.lowerBound
            try fillWithZeros(self, from: &start, to: part.upperBound)
            try synchronizeData()
        }
    }

    private func batchHeader(at offset: UInt64) throws(DiskError) -> BatchHeader? {
        let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: LogFormat.batchHeaderByteCount, alignment: 8)
        defer { bytes.deallocate() }
        return try read(into: bytes, at: offset) == bytes.count ? BatchHeader(UnsafeRawBufferPointer(bytes)) : nil
    }
}
