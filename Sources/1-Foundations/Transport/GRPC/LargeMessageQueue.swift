import RaftoralBase

/// A call's claim to memory for a large request or answer.
///
/// `waiting` → `granted` → `ended`, or `waiting` → `ended` when the call ends first. Ending it twice is a benign race.
final class Reservation: TimerQueueMember {
    fileprivate enum State {
        case waiting(proceed: () -> Void)
        case granted(LargeMessageQueue)
        case ended
    }

    private(set) var byteCount: Int
    var timerIndex = -1
    var onEnd: (() -> Void)?
    fileprivate var state: State

    init(byteCount: Int, proceed: @escaping () -> Void) {
        (self.byteCount, state) = (byteCount, .waiting(proceed: proceed))
    }

    var isWaiting: Bool { if case .waiting = state { true } else { false } }

    func end() {
        if case .granted(let queue) = state { queue.release(self) }
        state = .ended
        onEnd.take()?()
    }

    /// Returns the room that a message does not need, once its size is known.
    func shrink(to needed: Int) {
        guard needed < byteCount else { return }
        if case .granted(let queue) = state { queue.release(byteCount: byteCount - needed) }
        byteCount = needed
    }

    func timerFired() { end() }
}

/// Waiting reservations in their order. Those of calls that have ended meanwhile do not pile up.
struct WaitingReservations {
    private var all: Deque<Reservation> = []
    private var pruneCount = 64

    var isEmpty: Bool { all.isEmpty }

    mutating func append(_ reservation: Reservation) {
        if all.count >= pruneCount {
            all.removeAll { !$0.isWaiting }
            pruneCount = 2 * all.count + 64
        }
        all.append(reservation)
    }

    mutating func popFirst() -> Reservation? {
        while let first = all.popFirst() { if first.isWaiting { return first } }
        return nil
    }
}

/// Lets calls with large messages proceed a few at a time. The connections take turns.
///
/// A stream begins with a window of 64 KiB. A request's prefix tells its size, and this queue opens the window when
/// there is room. A reservation expires after a second, so a slow sender or a long wait cannot block the queue.
///
/// TLS, gzip and decoding stay on the loop, with a budget for each turn. Passing work to a thread and back costs about
/// 60 µs, many times the work of a usual call, and each message in its queue would take memory.
final class LargeMessageQueue: TimerQueueMember {
    /// A larger request of a unary call waits until the server has room for it.
    static let smallRequestByteCountMax = 64 << 10
    /// A large message counts against that room for at most this time, so that slow senders and long waits block no other calls.
    static let reservationMillisecondsMax: UInt64 = 1_000

    /// Decoded JSON takes up to about so many times the memory of its text.
    static let jsonExpansion = 4

    /// How often a closed queue checks whether it has opened.
    private static let reopeningMilliseconds: UInt64 = 5

    var timerIndex = -1
    private unowned let context: HTTP2Context
    private let byteCountMax: Int
    private let isOpen: () -> Bool
    private(set) var grantedByteCount = 0
    private var order: Deque<ObjectIdentifier> = []
    private var waiting: [ObjectIdentifier: WaitingReservations] = [:]

    /// - Parameter isOpen: while it is false, no call proceeds.
    init(_ context: HTTP2Context, byteCountMax: Int, while isOpen: @escaping () -> Bool = { true }) {
        self.context = context
        self.byteCountMax = max(1, byteCountMax)
        self.isOpen = isOpen
    }

    private func hasRoom() -> Bool {
        guard grantedByteCount < byteCountMax else { return false }
        if isOpen() { return true }
        if timerIndex < 0 {
            context.timers.set(self, at: context.clock.now + .milliseconds(Self.reopeningMilliseconds))
        }
        return false
    }

    func timerFired() { advance() }

    /// The call proceeds before this returns if there is room.
    func add(_ reservation: Reservation, of connection: AnyObject) {
        if order.isEmpty, hasRoom() { return grant(reservation) }
        let key = ObjectIdentifier(connection)
        if waiting[key] == nil { order.append(key) }
        waiting[key, default: WaitingReservations()].append(reservation)
    }

    /// Call it when a connection closes, because a new one may get its address.
    func remove(_ connection: AnyObject) {
        let key = ObjectIdentifier(connection)
        if waiting.removeValue(forKey: key) != nil { order.removeAll { $0 == key } }
    }

    private func grant(_ reservation: Reservation) {
        guard case .waiting(let proceed) = reservation.state else { return }
        reservation.state = .granted(self)
        grantedByteCount += reservation.byteCount
        context.timers.set(reservation, at: context.clock.now + .milliseconds(Self.reservationMillisecondsMax))
        proceed()
    }

    fileprivate func release(_ reservation: Reservation) {
        context.timers.remove(reservation)
        release(byteCount: reservation.byteCount)
    }

    /// The room returns at the end of the turn. So calls that are answered at once cannot make a turn long.
    fileprivate func release(byteCount: Int) {
        context.postpone { [self] in
            grantedByteCount -= byteCount
            advance()
        }
    }

    private func advance() {
        while !order.isEmpty, hasRoom(), let key = order.popFirst() {
            let next = waiting[key]?.popFirst()
            if waiting[key]?.isEmpty == false { order.append(key) } else { waiting[key] = nil }
            if let next { grant(next) }
        }
    }
}
