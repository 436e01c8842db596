import RaftoralBase
import RaftoralMessages

// Both halves of a shard continue its log, and keep the indexes of its runs. So a position stays valid for both, and a page token
// survives any split.
extension ShardCursors {
    /// A page token of a spread namespace. Each shard takes up to 128 bytes of it.
    static let tokenByteCountMax = 16 << 10
    private static let tokenPrefix = Array("shards-".utf8)

    init(position: [UInt8]) { self.init(cursors: [ShardCursor(position: position)]) }

    /// Returns nil for a malformed token.
    /// - Parameter whole: gives the position for a token from the time when the namespace was not spread.
    init?(token: [UInt8], whole: ([UInt8]) -> [UInt8]? = { $0 }) {
        guard token.count <= Self.tokenByteCountMax else { return nil }
        guard token.starts(with: Self.tokenPrefix) else {
            guard let position = token.isEmpty ? [] : whole(token) else { return nil }
            self.init(position: position)
            return
        }
        guard let bytes = [UInt8](hexadecimal: token.dropFirst(Self.tokenPrefix.count)),
            let found = try? Self(decoding: bytes), found.cursors.first?.firstHash == 0, found.token == token,
            zip(found.cursors, found.cursors.dropFirst()).allSatisfy({ $0.firstHash < $1.firstHash })
        else { return nil }
        self = found
    }

    /// It is text, and empty when all shards are done.
    var token: [UInt8] { cursors.allSatisfy(\.isDone) ? [] : Self.tokenPrefix + encoded().hexadecimal.utf8 }

    subscript(hash hash: UInt64) -> ShardCursor { cursors.last { $0.firstHash <= hash } ?? ShardCursor() }

    /// Records a page of one shard.
    /// - Parameter position: empty if that page was the shard's last one.
    /// - Parameter inherit: adapts the former position for the hashes that a split has taken from the shard.
    mutating func advance(_ range: HashRange, to position: [UInt8], inherit: ([UInt8]) -> [UInt8]) {
        var rest = cursors.filter { $0.firstHash > range.last }
        if let next = range.next, rest.first?.firstHash != next {
            rest.insert(ShardCursor(firstHash: next, position: inherit(self[hash: next].position)), at: 0)
        }
        let own = ShardCursor(firstHash: range.first, position: position, isDone: position.isEmpty)
        cursors = cursors.filter { $0.firstHash < range.first } + [own] + rest
    }
}

extension [UInt8] {
    init?(hexadecimal text: ArraySlice<UInt8>) {
        let digits: [UInt8] = text.compactMap(\.hexDigitValue)
        self = stride(from: 1, to: digits.count, by: 2).map { digits[$0 - 1] << 4 | digits[$0] }
        guard hexadecimal.utf8.elementsEqual(text) else { return nil }
    }
}
