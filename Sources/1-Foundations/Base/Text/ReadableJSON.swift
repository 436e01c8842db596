/// Replaces the escapes of characters beyond ASCII, which Python's SDK writes, so that people can read and search them.
package func readableJSON(_ json: ArraySlice<UInt8>) -> String {
    var (rest, text) = (json, [UInt8]())
    while let byte = rest.first {
        // Neighbors are decoded together, because they may be the halves of a surrogate pair.
        var tail = rest
        while tail.starts(with: "\\u".utf8),
            let unit = UInt16(String(decoding: tail.dropFirst(2).prefix(4), as: UTF8.self), radix: 16), unit > 0x7F
        {
            tail = tail.dropFirst(6)
        }
        let escapes = rest.dropLast(tail.count)
        if escapes.isEmpty {
            let count = byte == UInt8(ascii: "\\") ? 2 : 1
            text += rest.prefix(count)
            rest = rest.dropFirst(count)
        } else {
            var reader = JSONReader([UInt8(ascii: "\"")] + Array(escapes) + [UInt8(ascii: "\"")])
            text += (try? reader.string()) ?? Array(escapes)
            rest = tail
        }
    }
    return String(decoding: text, as: UTF8.self)
}
