extension FieldWriter {
    /// Up to 64 bits, the formula equals the number of bits divided by 7 and rounded up.
    @inlinable @inline(__always)
    package static func byteCount(ofVarint value: UInt64) -> Int { (640 &- 9 &* value.leadingZeroBitCount) &>> 6 }

    /// Returns where the varint begins. The cursor is an argument, because each stored byte would force a reload of `start`.
    /// Precondition: there is room for it.
    @inlinable @inline(__always)
    static func put(_ value: UInt64, before end: UnsafeMutablePointer<UInt8>) -> UnsafeMutablePointer<UInt8> {
        if _fastPath(value < 0x80) {
            end[-1] = UInt8(truncatingIfNeeded: value)
            return end - 1
        }
        let first = end - byteCount(ofVarint: value)
        var (next, rest) = (first, value)
        repeat {
            next.pointee = UInt8(truncatingIfNeeded: rest) | 0x80
            next += 1
            rest &>>= 7
        } while rest >= 0x80
        next.pointee = UInt8(truncatingIfNeeded: rest)
        return first
    }

    /// Like `put`, but without a loop. Precondition: the 10 bytes before `end` may be overwritten.
    @inline(__always)
    static func putWord(_ value: UInt64, before end: UnsafeMutablePointer<UInt8>) -> UnsafeMutablePointer<UInt8> {
        if value < 0x80 { return put(value, before: end) }
        if value < 0x4000 {
            end[-2] = UInt8(truncatingIfNeeded: value) | 0x80
            end[-1] = UInt8(truncatingIfNeeded: value &>> 7)
            return end - 2
        }
        // Each step halves the groups of bits and moves the upper halves, until each byte has 7 bits.
        var word: UInt64 = (value & 0x0FFF_FFFF) | (value & 0x00FF_FFFF_F000_0000) &<< 4
        word &+= (word & 0x0FFF_C000_0FFF_C000) &* 3
        word &+= word & 0x3F80_3F80_3F80_3F80
        if value &>> 56 != 0 {
            let first = put(value &>> 56, before: end) - 8
            UnsafeMutableRawPointer(first).storeBytes(of: (word | 0x8080_8080_8080_8080).littleEndian, as: UInt64.self)
            return first
        }
        let unusedBitCount = (word | 1).leadingZeroBitCount & 56
        word = word &<< UInt64(truncatingIfNeeded: unusedBitCount) | 0x0080_8080_8080_8080
        UnsafeMutableRawPointer(end - 8).storeBytes(of: word.littleEndian, as: UInt64.self)
        return end - 8 + unusedBitCount &>> 3
    }
}
