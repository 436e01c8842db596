import RaftoralBase
import RaftoralTransport

package enum ReadAheadLimits {
    /// Pieces of an image or a backup that a reader requests before it needs them.
    package static let pieceCountMax = 16
    /// When a piece takes longer, the reader requests fewer at a time. So a slow link does not make them time out.
    static let slowPieceMilliseconds: UInt64 = 500
}

/// Reads a node's file in order, and requests the next pieces early, so that the node, the network and the caller work at the same
/// time. Confined to the loop.
package final class ReadAhead<Piece> {
    package typealias Completion = (Result<Piece, GRPCStatus>) -> Void

    private final class Call {
        let offset: UInt64
        var result: Result<Piece, GRPCStatus>?

        init(at offset: UInt64) { self.offset = offset }
    }

    private let clock: any Clock
    private let end: UInt64
    private let countMax: Int
    private let request: (UInt64, @escaping Completion) -> Void
    private var calls: [Call] = []
    private var window = 1
    private var lastOffset: UInt64?
    private var waiter: Completion?

    /// - Parameter end: nothing is requested early from this offset on.
    package init(
        upTo end: UInt64, countMax: Int = .max, clock: any Clock,
        request: @escaping (_ offset: UInt64, @escaping Completion) -> Void
    ) {
        (self.end, self.clock, self.request) = (end, clock, request)
        self.countMax = max(1, min(countMax, ReadAheadLimits.pieceCountMax))
    }

    /// One read at a time. It may be repeated after a failure. `completion` may run before this returns.
    package func read(at offset: UInt64, completion: @escaping Completion) {
        // The node chooses the size of the pieces.
        let step = offset - min(offset, lastOffset ?? offset)
        lastOffset = offset
        if step == 0 { window = 1 }
        if calls.first?.offset != offset {
            calls = []
            call(at: offset)
        }
        while step > 0, calls.count < window, let last = calls.last, last.offset + step < end {
            call(at: last.offset + step)
        }
        waiter = completion
        deliver()
    }

    private func call(at offset: UInt64) {
        let (call, slowAt) = (Call(at: offset), clock.now + .milliseconds(ReadAheadLimits.slowPieceMilliseconds))
        calls.append(call)
        request(offset) { [self] result in
            call.result = result
            window = clock.now < slowAt ? min(window + 1, countMax) : max(window - 1, 1)
            deliver()
        }
    }

    private func deliver() {
        guard let result = calls.first?.result, let waiter = waiter.take() else { return }
        calls.removeFirst()
        waiter(result)
    }
}
