import RaftoralCZlib

/// Compresses messages, each as one gzip member (RFC 1952). One for all calls of a server or channel.
package final class MessageDeflater {
    private let stream: UnsafeMutablePointer<z_stream>
    private let level: Int32
    private var isReady = false
    private var budget: TurnBudget

    /// - Parameter level: zlib's, from 1 for the fastest to 9 for the smallest.
    package init(byteCountPerTurnMax: Int, level: Int32 = 1) {
        self.level = level
        budget = TurnBudget(byteCountPerTurnMax)
        stream = .allocate(capacity: 1)
        stream.initialize(to: z_stream())
    }

    deinit {
        if isReady { deflateEnd(stream) }
        stream.deallocate()
    }

    /// Whether so much may still be compressed in this turn; if so it counts as done.
    func admit(_ byteCount: Int, turn: UInt64) -> Bool { budget.take(byteCount, turn: turn) }

    /// Nil when there is no memory for it.
    package func deflate(_ bytes: UnsafeRawBufferPointer) -> [UInt8]? {
        guard begin() else { return nil }
        let bound = Int(deflateBound(stream, UInt(bytes.count)))
        var isDone = false
        let packed = [UInt8](unsafeUninitializedCapacity: bound) { target, count in
            stream.pointee.next_in = UnsafeMutablePointer(
                mutating: bytes.assumingMemoryBound(to: UInt8.self).baseAddress)
            stream.pointee.avail_in = UInt32(bytes.count)
            stream.pointee.next_out = target.baseAddress
            stream.pointee.avail_out = UInt32(bound)
            isDone = RaftoralCZlib.deflate(stream, Z_FINISH) == Z_STREAM_END
            count = bound - Int(stream.pointee.avail_out)
        }
        return isDone ? packed : nil
    }

    private func begin() -> Bool {
        if isReady { return deflateReset(stream) == Z_OK }
        // 16 asks for the header and trailer of gzip.
        isReady =
            deflateInit2_(
                stream, level, Z_DEFLATED, MAX_WBITS + 16, 8, Z_DEFAULT_STRATEGY, ZLIB_VERSION,
                Int32(MemoryLayout<z_stream>.size)) == Z_OK
        return isReady
    }
}
