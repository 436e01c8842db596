/// The header blocks of one connection that nghttp2 has decoded and checked since HPACK's table last changed.
///
/// While the table stays the same, equal bytes mean equal fields. Most clients repeat one block for each method, with the path in
/// Huffman's code. For a repeated block nghttp2 reads a short substitute, and the call takes its fields from here.
struct KnownHeaders: ~Copyable {
    /// The header blocks of requests that one connection remembers, so that it need not decode them again.
    static let knownBlockCountMax = 16
    /// Such a block and its decoded metadata together, without the token.
    static let knownBlockByteCountMax = 512

    private struct Entry {
        let block: UnsafeMutableRawBufferPointer
        let headers: UnsafeMutablePointer<RequestHeaders>
        /// The token that was taken out of the block. `headers` keeps it alive, so no other one gets its address.
        let token: ObjectIdentifier?

        func release() {
            block.deallocate()
            headers.deinitialize(count: 1)
            headers.deallocate()
        }
    }

    private var entries: [Entry] = []

    deinit { for entry in entries { entry.release() } }

    var count: Int { entries.count }

    /// The result is valid until the next change.
    @inline(__always)
    func find(_ frame: UnsafeRawBufferPointer, token: ObjectIdentifier?) -> UnsafeMutablePointer<RequestHeaders>? {
        let block = Self.block(of: frame)
        for entry in entries where entry.block.count == block.count {
            if block.isSameSecret(as: UnsafeRawBufferPointer(entry.block)), entry.token == token {
                return entry.headers
            }
        }
        return nil
    }

    /// Precondition: the frame keeps the table, and nghttp2 has accepted it as a request with these headers.
    mutating func add(_ frame: UnsafeRawBufferPointer, token: ObjectIdentifier?, _ headers: RequestHeaders) {
        let block = Self.block(of: frame)
        // nghttp2 has to see a `content-length`, because it compares the body with it.
        guard !headers.hasContentLength, block.count + headers.metadata.fieldByteCount <= Self.knownBlockByteCountMax
        else { return }
        // Blocks with an earlier token would keep that in memory.
        if entries.last?.token != token { removeAll() }
        if entries.count == Self.knownBlockCountMax { entries.removeFirst().release() }
        let entry = Entry(
            block: .allocate(byteCount: block.count, alignment: 8), headers: .allocate(capacity: 1), token: token)
        entry.block.copyMemory(from: block)
        entry.headers.initialize(to: headers)
        entries.append(entry)
    }

    mutating func removeAll() { while !entries.isEmpty { entries.removeLast().release() } }

    /// Gives `body` a frame for the same stream with only the fields that a request must have: POST, http, / and an authority.
    @inline(__always)
    static func withSubstitute(for frame: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Int) -> Int {
        var substitute: InlineArray<15, UInt8> = [
            0, 0, 6, frame[3], frame[4], frame[5], frame[6], frame[7], frame[8], 0x83, 0x86, 0x84, 0x01, 1, 0x61,
        ]
        return withUnsafeBytes(of: &substitute) { body($0) }
    }

    private static func block(of frame: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: frame[HeaderFrames.headerLength...])
    }
}
