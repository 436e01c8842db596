import RaftoralBase

/// Text as people save it: with a byte-order mark or without, in UTF-8 or UTF-16, with the line ends of any system.
///
/// What cannot be read for certain is refused with the cause: a wrong guess could lock somebody out.
public struct SavedText: Sendable, Equatable {
    /// In UTF-8, with `\n` at the end of each line.
    public var text: String

    /// Why a file is no text. Says nothing of what is in it.
    public struct Malformed: Error, Equatable, Sendable, CustomStringConvertible {
        public var description: String
    }

    public init(decoding bytes: [UInt8]) throws(Malformed) {
        let decoded: String?
        switch Array(bytes.prefix(3)) {
        case [0xEF, 0xBB, 0xBF]: decoded = String(validating: bytes.dropFirst(3), as: UTF8.self)
        case let start where start.starts(with: [0xFF, 0xFE]):
            decoded = Self.decodeUTF16(bytes.dropFirst(2), isBigEndian: false)
        case let start where start.starts(with: [0xFE, 0xFF]):
            decoded = Self.decodeUTF16(bytes.dropFirst(2), isBigEndian: true)
        // Without a mark: in text of these kinds of files the first character is ASCII.
        case let start where start.count > 1 && start[0] != 0 && start[1] == 0:
            decoded = Self.decodeUTF16(bytes[...], isBigEndian: false)
        case let start where start.count > 1 && start[0] == 0 && start[1] != 0:
            decoded = Self.decodeUTF16(bytes[...], isBigEndian: true)
        default: decoded = String(validating: bytes, as: UTF8.self)
        }
        guard let decoded else {
            throw Malformed(description: "\(Self.placeOfDamage(bytes)) is not UTF-8 text: save the file as UTF-8")
        }
        guard !decoded.utf8.contains(0) else {
            throw Malformed(description: "it holds NUL bytes, so it is no text: save it as UTF-8")
        }
        // Nodes read some files every few seconds, and `replacing` is slow even when it finds nothing.
        let hasReturns = decoded.utf8.contains(UInt8(ascii: "\r"))
        text = hasReturns ? decoded.replacing("\r\n", with: "\n").replacing("\r", with: "\n") : decoded
    }

    /// Without blanks around them, and without empty ones.
    public var lines: [String] {
        text.split(separator: "\n").map { $0.trimmingSpaces }.filter { !$0.isEmpty }
    }

    private static func decodeUTF16(_ bytes: ArraySlice<UInt8>, isBigEndian: Bool) -> String? {
        guard bytes.count.isMultiple(of: 2) else { return nil }
        let units = stride(from: bytes.startIndex, to: bytes.endIndex, by: 2).map { index in
            let (first, second) = (UInt16(bytes[index]), UInt16(bytes[index + 1]))
            return isBigEndian ? first << 8 | second : second << 8 | first
        }
        return String(validating: units, as: UTF16.self)
    }

    private static func placeOfDamage(_ bytes: [UInt8]) -> String {
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        let damaged = lines.firstIndex { String(validating: $0, as: UTF8.self) == nil }
        return damaged.map { "line \($0 + 1)" } ?? "it"
    }
}

extension SavedText {
    /// A PEM file as OpenSSL reads it. What is no text stays as it is: what stands around the certificates does not matter.
    static func pem(_ bytes: [UInt8]) -> [UInt8] {
        guard let saved = try? SavedText(decoding: bytes) else { return bytes }
        var isInside = false
        var hasHeaders = false
        var result = ""
        for line in saved.text.split(separator: "\n", omittingEmptySubsequences: false) {
            let line = line.trimmingSpaces
            if line.hasPrefix("-----BEGIN ") { (isInside, hasHeaders) = (true, false) }
            if line.contains(":") { hasHeaders = true }
            if line.hasPrefix("-----END ") { isInside = false }
            // An empty line within ends the headers, and there are none.
            if line.isEmpty, isInside, !hasHeaders { continue }
            result += line + "\n"
        }
        return Array(result.utf8)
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
