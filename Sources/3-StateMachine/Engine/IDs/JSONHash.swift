import RaftoralBase

/// A hash of a JSON text that ignores white space, escapes and the order of members. It takes any bytes, in one pass.
struct JSONHash {
    /// An open object, or the whole text.
    private struct Level {
        /// The sum of the hashes of the finished members, which is the same in any order.
        var sum: UInt64 = 0
        var member = StableHash()
        /// The open arrays of the member, and its objects beyond `nesting`.
        var openCount = 0
    }

    /// The order of members counts in objects that lie deeper than this, which bounds the memory.
    private static let nesting = 256
    /// Marks the ends of a string. No byte has this value.
    private static let quote: UInt64 = 256

    private var level = Level()
    private var outer: [Level] = []
    private var rest: ArraySlice<UInt8>

    private init(_ text: ArraySlice<UInt8>) { rest = text }

    static func value(of text: ArraySlice<UInt8>) -> UInt64 {
        var hash = JSONHash(text)
        while let byte = hash.rest.popFirst() { hash.take(byte) }
        while !hash.outer.isEmpty { hash.closeObject() }
        return hash.level.member.mixed
    }

    private mutating func take(_ byte: UInt8) {
        let isInObject = level.openCount == 0 && !outer.isEmpty
        switch Unicode.Scalar(byte) {
        case " ", "\t", "\r", "\n": return
        case "\"": return takeString()
        case "{" where outer.count < Self.nesting:
            outer.append(level)
            level = Level()
            return
        case "," where isInObject:
            level = Level(sum: level.sum &+ level.member.mixed)
            return
        case "}" where isInObject: return closeObject()
        case "[", "{": level.openCount += 1
        case "]", "}": level.openCount = max(0, level.openCount - 1)
        default: break
        }
        level.member.add(UInt64(byte))
    }

    private mutating func closeObject() {
        let sum = level.sum &+ level.member.mixed
        level = outer.removeLast()
        level.member.add(sum)
    }

    private mutating func takeString() {
        level.member.add(Self.quote)
        while let byte = rest.popFirst(), byte != UInt8(ascii: "\"") {
            guard byte == UInt8(ascii: "\\"), let letter = rest.popFirst() else {
                level.member.add(UInt64(byte))
                continue
            }
            let code = takeEscape(letter)
            guard let scalar = Unicode.Scalar(code) else {
                level.member.add(UInt64(code))
                continue
            }
            for byte in scalar.utf8 { level.member.add(UInt64(byte)) }
        }
        level.member.add(Self.quote)
    }

    /// Returns the code point of an escape (RFC 8259, section 7).
    private mutating func takeEscape(_ letter: UInt8) -> UInt32 {
        switch Unicode.Scalar(letter) {
        case "b": return 8
        case "t": return 9
        case "n": return 10
        case "f": return 12
        case "r": return 13
        case "u":
            let unit = takeUnit()
            guard (0xD800..<0xDC00).contains(unit), rest.starts(with: "\\u".utf8) else { return unit }
            rest = rest.dropFirst(2)
            return 0x10000 + (unit & 0x3FF) << 10 + takeUnit() & 0x3FF
        default: return UInt32(letter)
        }
    }

    private mutating func takeUnit() -> UInt32 {
        defer { rest = rest.dropFirst(4) }
        return UInt32(String(decoding: rest.prefix(4), as: UTF8.self), radix: 16) ?? 0
    }
}
