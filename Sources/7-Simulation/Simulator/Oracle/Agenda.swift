/// The virtual time of bare engines, and what clients, workers and messages will do in it.
final class Agenda {
    /// In milliseconds since 1970.
    var now: Int64 = 1_800_000_000_000
    /// The next one comes last.
    private var entries: [(time: Int64, action: () -> Void)] = []

    var nextTime: Int64? { entries.last?.time }

    /// Actions of the same time keep their order.
    func add(after milliseconds: UInt64, _ action: @escaping () -> Void) {
        let time = now + Int64(milliseconds)
        entries.insert((time, action), at: entries.lastIndex { $0.time > time }.map { $0 + 1 } ?? 0)
    }

    func performNext() { entries.popLast()?.action() }
    func removeAll() { entries = [] }
}
