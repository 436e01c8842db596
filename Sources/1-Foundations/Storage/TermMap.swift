import RaftoralBase
import RaftoralRaft

/// The terms of a group's entries by where each begins, so that the log can tell the term at an index without keeping
/// the entries. Also of those that are compacted, as long as their segments are there.
struct TermMap {
    /// Rising in both.
    private var beginnings: [LogPoint] = []

    init() {}

    init(after start: LogPoint) { beginnings = [start] }

    init(_ group: RecoveredGroup) {
        beginnings = [group.start]
        take(group.entries)
    }

    mutating func observe(_ record: LogRecord) {
        switch record {
        case .entries(_, let entries): take(entries)
        case .snapshot(_, let metadata): beginnings = [LogPoint(index: metadata.index, term: metadata.term)]
        case .compacted, .hardState: break
        }
    }

    private mutating func take(_ entries: [Entry]) {
        guard let first = entries.first else { return }
        while let last = beginnings.last, last.index >= first.index { beginnings.removeLast() }
        for entry in entries where entry.term != beginnings.last?.term {
            beginnings.append(LogPoint(index: entry.index, term: entry.term))
        }
    }

    /// The entry before the first whose term is known.
    var start: LogIndex? { beginnings.first?.index }

    mutating func forget(before index: LogIndex) {
        let needed = beginnings.lastIndex { $0.index <= index } ?? 0
        beginnings.removeFirst(needed)
    }

    /// Precondition: the log holds the index, or starts after it.
    func term(at index: LogIndex) -> Term? { beginnings.last { $0.index <= index }?.term }
}
