extension String {
    /// Returns nil unless all bytes are 1...127. Most texts are, and the standard library's validation takes ten times as long.
    @inline(never)
    package init?(plainASCII bytes: UnsafeBufferPointer<UInt8>) {
        guard let start = UnsafeRawPointer(bytes.baseAddress) else {
            self = ""
            return
        }
        let count = bytes.count
        if count < 8 {
            let word = start.loadPartialWord(byteCount: count)
            guard Self.isPlain(word | Self.ones &<< UInt64(truncatingIfNeeded: 8 &* count)) else { return nil }
        } else {
            let last = (start + count - 8).loadUnaligned(as: UInt64.self).littleEndian
            guard Self.isPlain(last) else { return nil }
            var next = start
            repeat {
                guard Self.isPlain(next.loadUnaligned(as: UInt64.self)) else { return nil }
                next += 8
            } while next < start + count - 8
        }
        self.init(copying: UTF8Span(unchecked: bytes.span, isKnownASCII: true))
    }

    private static var ones: UInt64 { 0x0101_0101_0101_0101 }

    /// A byte of 0 borrows from its neighbour above, which is at worst taken for one more 0.
    private static func isPlain(_ word: UInt64) -> Bool { (word | (word &- ones)) & (ones &<< 7) == 0 }
}
