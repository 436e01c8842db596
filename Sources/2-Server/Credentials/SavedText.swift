import FoundationEssentials
import RaftoralBase

/// Text as people save it: in UTF-8, or in UTF-16 with a byte-order mark, and with the line ends of any system.
///
/// Anything else is refused with the cause: a wrong guess could lock somebody out.
package struct SavedText: Sendable, Equatable {
    /// In UTF-8, with `\n` at the end of each line.
    package var text: String

    /// Why a file is no text. Says nothing of what is in it.
    package struct Malformed: Error, Equatable, Sendable, CustomStringConvertible {
        package var description: String
    }

    package init(decoding bytes: [UInt8]) throws(Malformed) {
        // Foundation would drop an odd last byte of UTF-16.
        let isUTF16 = [[0xFF, 0xFE], [0xFE, 0xFF]].contains(Array(bytes.prefix(2))) && bytes.count.isMultiple(of: 2)
        guard let decoded = String(bytes: bytes, encoding: isUTF16 ? .utf16 : .utf8) else {
            let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            let damaged = lines.prefix { String(validating: $0, as: UTF8.self) != nil }.count + 1
            throw Malformed(description: "line \(damaged) is not UTF-8 text: save the file as UTF-8")
        }
        guard !decoded.utf8.contains(0) else {
            throw Malformed(
                description:
                    "it holds NUL bytes, so it is binary, or UTF-16 without a byte-order mark: save it as UTF-8")
        }
        // Nodes read some files every few seconds, and `replacing` is slow even when it finds nothing.
        let hasReturns = decoded.utf8.contains(UInt8(ascii: "\r"))
        text = hasReturns ? decoded.replacing("\r\n", with: "\n").replacing("\r", with: "\n") : decoded
    }

    /// Without blanks around them, and without empty ones.
    package var lines: [String] {
        text.split(separator: "\n").map { $0.trimmingSpaces }.filter { !$0.isEmpty }
    }
}

extension Disk {
    /// Of a file that a flag names, a pipe among them.
    package func contents(of path: String, byteCountMax: Int) throws(DiskError) -> [UInt8] {
        let file = try open(path, .readOnly)
        defer { file.close() }
        // Not by its size, which pipes and files of the system do not tell.
        var bytes: [UInt8] = []
        let piece = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 << 10, alignment: 1)
        defer { piece.deallocate() }
        while true {
            let count = try file.read(into: piece, at: UInt64(bytes.count))
            if count == 0 { return bytes }
            bytes += piece[..<count]
            if bytes.count > byteCountMax {
                throw DiskError(kind: .io, operation: "read", path: path, reason: "more than \(byteCountMax) bytes")
            }
        }
    }
}

extension Substring {
    var trimmingSpaces: String {
        var text = self
        while text.first?.isWhitespace == true { text.removeFirst() }
        while text.last?.isWhitespace == true { text.removeLast() }
        return String(text)
    }
}
