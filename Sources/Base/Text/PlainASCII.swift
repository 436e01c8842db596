extension String {
    /// Returns nil unless all bytes are 1...127. Most texts are, and the standard library's validation takes ten times as long.
    @inline(never)
    package init?(plainASCII bytes: UnsafeBufferPointer<UInt8>) {
        guard let start = UnsafeRawPointer(bytes.baseAddress) else {
            self = ""
            return
        }
        let count = bytes.count
        var words: (UInt64, UInt64) = (0, 0)
        if count < 8 {
            words.0 = start.loadPartialWord(byteCount: count)
            guard Self.isPlain(words.0 | Self.ones &<< UInt64(truncatingIfNeeded: 8 &* count)) else { return nil }
        } else {
            let last = (start + count - 8).loadUnaligned(as: UInt64.self).littleEndian
            guard Self.isPlain(last) else { return nil }
            var next = start
            repeat {
                guard Self.isPlain(next.loadUnaligned(as: UInt64.self)) else { return nil }
                next += 8
            } while next < start + count - 8
            words.0 = start.loadUnaligned(as: UInt64.self).littleEndian
            if count > 8 { words.1 = last &>> UInt64(truncatingIfNeeded: 8 &* (16 &- count)) }
        }
        if count < 16, Self.hasKnownShortForm {
            words.1 |= (0xE0 | UInt64(truncatingIfNeeded: count)) &<< 56
            self = unsafeBitCast(words, to: String.self)
        } else {
            self.init(copying: UTF8Span(unchecked: bytes.span, isKnownASCII: true))
        }
    }

    /// Whether a short ASCII string is its bytes, then zeros, and last a tag with the length. The standard library builds that form
    /// byte by byte. The compiler evaluates this test, so a library with another layout only loses the shortcut.
    private static var hasKnownShortForm: Bool {
        unsafeBitCast("abcdefghi" as String, to: (UInt64, UInt64).self) == (
            0x6867_6665_6463_6261, 0xE900_0000_0000_0069
        )
    }

    private static var ones: UInt64 { 0x0101_0101_0101_0101 }

    /// A byte of 0 borrows from its neighbour above, which is at worst taken for one more 0.
    private static func isPlain(_ word: UInt64) -> Bool { (word | (word &- ones)) & (ones &<< 7) == 0 }
}
