import RaftoralBase
import RaftoralStorage

/// Reads all pages of a state store slowly, again and again, so that damage is found while other nodes can repair it.
final class StoreScrub {
    /// The speed at which a node reads each state store in the background to find damage.
    static let scrubBytesPerSecondMax: UInt64 = 2 << 20
    /// The pause of this reading after a start, and at the end of the file.
    static let scrubPauseMillisecondsMin: UInt64 = 10_000
    private static let pieceMilliseconds = 1000 * StatePages.pieceByteCount / scrubBytesPerSecondMax

    private let node: NodeContext
    private let store: GroupStore
    private var piece: UInt64
    private var nextAt: Nanoseconds
    /// How often it has reached the end of the file.
    private(set) var passCount: UInt64 = 0
    /// What the last piece has shown. A damaged piece is read again until it is intact.
    private(set) var damage: StorageError?

    init(node: NodeContext, store: GroupStore) {
        (self.node, self.store) = (node, store)
        // The place follows the time of day, so a node that restarts often also gets to all pages.
        piece = node.clock.wallMilliseconds.magnitude / Self.pieceMilliseconds
        nextAt = node.clock.now + .milliseconds(Self.scrubPauseMillisecondsMin)
    }

    func tick() {
        if store.state == .adopting { return forgetDamage() }
        guard node.clock.now >= nextAt else { return }
        nextAt = .max
        store.scrub(piece: piece) { [weak self] result in
            guard let self else { return }
            var pause = Self.scrubPauseMillisecondsMin
            switch result {
            case .success(let next?):
                (piece, damage) = (next, nil)
                if next == 0 { passCount += 1 } else { pause = Self.pieceMilliseconds }
            case .success(nil): break
            case .failure(let error): if case .damaged = error, store.state != .adopting { damage = error }
            }
            nextAt = node.clock.now + .milliseconds(pause)
        }
    }

    /// Another file takes the place of the store.
    func forgetDamage() { damage = nil }
}
