import FoundationEssentials

/// Text that is JSON by RFC 8259, kept as it was written: no number loses a digit.
struct JSONText: Sendable {
    let text: String

    struct Malformed: Error, CustomStringConvertible {
        var description: String
    }

    /// A byte-order mark in front and white space around are left out.
    init(_ source: String) throws(Malformed) {
        let bytes = Array(
            (source.unicodeScalars.first == "\u{FEFF}" ? String(source.unicodeScalars.dropFirst()) : source).utf8)
        var parser = Parser(bytes: bytes)
        do throws(Parser.Fault) {
            text = String(decoding: bytes[try parser.document()], as: UTF8.self)
        } catch {
            let before = String(decoding: bytes[..<min(error.offset, bytes.count)], as: UTF8.self)
            let lines = before.split(separator: "\n", omittingEmptySubsequences: false)
            let line = lines.count > 1 ? "line \(lines.count), " : ""
            throw Malformed(description: "\(line)character \((lines.last?.count ?? 0) + 1): \(error.reason)")
        }
    }

    private struct Parser {
        struct Fault: Error {
            var offset: Int
            var reason: String
        }

        let bytes: [UInt8]
        private var offset = 0
        /// Levels of a JSON value on the command line, as in the decoder of workflows.
        private static let depthMax = 512

        init(bytes: [UInt8]) { self.bytes = bytes }

        private var next: UInt8? { offset < bytes.count ? bytes[offset] : nil }

        private func fault(_ reason: String) -> Fault { Fault(offset: offset, reason: reason) }

        private func expected(_ what: String) -> Fault {
            guard let next else { return fault("it ends where \(what) is expected") }
            let found = next < 0x80 ? "'\(Character(Unicode.Scalar(next)))'" : "another character"
            return fault("\(what) is expected, not \(found)")
        }

        mutating func document() throws(Fault) -> Range<Int> {
            skipSpace()
            let start = offset
            try value(depth: 0)
            let end = offset
            skipSpace()
            guard next == nil else { throw expected("the end") }
            return start..<end
        }

        private mutating func skipSpace() {
            while let next, next == 0x20 || next == 0x0A || next == 0x0D || next == 0x09 { offset += 1 }
        }

        private mutating func take(_ character: Unicode.Scalar) -> Bool {
            guard next == UInt8(ascii: character) else { return false }
            offset += 1
            return true
        }

        private mutating func value(depth: Int) throws(Fault) {
            guard depth < Self.depthMax else { throw fault("more than \(Self.depthMax) levels of nesting") }
            switch next.map({ Unicode.Scalar($0) }) ?? "\0" {
            case "{": try members(depth)
            case "[": try elements(depth)
            case "\"": try string()
            case "t": try word("true")
            case "f": try word("false")
            case "n": try word("null")
            case "-", "0"..."9": try number()
            default: throw expected("a value")
            }
        }

        private mutating func members(_ depth: Int) throws(Fault) {
            offset += 1
            skipSpace()
            if take("}") { return }
            while true {
                guard next == UInt8(ascii: "\"") else { throw expected("a name in double quotes") }
                try string()
                skipSpace()
                guard take(":") else { throw expected("':'") }
                skipSpace()
                try value(depth: depth + 1)
                skipSpace()
                if take("}") { return }
                guard take(",") else { throw expected("',' or '}'") }
                skipSpace()
            }
        }

        private mutating func elements(_ depth: Int) throws(Fault) {
            offset += 1
            skipSpace()
            if take("]") { return }
            while true {
                try value(depth: depth + 1)
                skipSpace()
                if take("]") { return }
                guard take(",") else { throw expected("',' or ']'") }
                skipSpace()
            }
        }

        private mutating func word(_ word: String) throws(Fault) {
            guard bytes[offset...].starts(with: word.utf8) else { throw expected("a value") }
            offset += word.utf8.count
        }

        private mutating func string() throws(Fault) {
            offset += 1
            while !take("\"") {
                guard let character = next else { throw expected("'\"'") }
                guard character >= 0x20 else {
                    throw fault("a control character in a string has to be written as \\u00…")
                }
                offset += 1
                if character == UInt8(ascii: "\\") { try escape() }
            }
        }

        private mutating func escape() throws(Fault) {
            guard let character = next, "\"\\/bfnrtu".utf8.contains(character) else { throw fault("no such escape") }
            offset += 1
            guard character == UInt8(ascii: "u") else { return }
            for _ in 0..<4 {
                guard let digit = next, Character(Unicode.Scalar(digit)).isHexDigit else {
                    throw expected("a hexadecimal digit")
                }
                offset += 1
            }
        }

        private mutating func number() throws(Fault) {
            _ = take("-")
            if !take("0") {
                try digits()
            } else if let next, (0x30...0x39).contains(next) {
                throw fault("a number does not begin with 0")
            }
            if take(".") { try digits() }
            if take("e") || take("E") {
                if !take("+") { _ = take("-") }
                try digits()
            }
        }

        private mutating func digits() throws(Fault) {
            let start = offset
            while let next, (0x30...0x39).contains(next) { offset += 1 }
            if offset == start { throw expected("a digit") }
        }
    }
}
