import RaftoralBase
import RaftoralCluster
import RaftoralRaft

/// The state after an entry, with the cluster's time there.
package struct ArchivePoint: Equatable, Sendable, CustomStringConvertible {
    package var index: LogIndex
    package var milliseconds: Int64

    package var description: String { "\(Self.text(milliseconds)) (entry \(index))" }

    /// RFC 3339 in UTC, with milliseconds.
    package static func text(_ milliseconds: Int64) -> String {
        let (seconds, rest) = max(0, milliseconds).quotientAndRemainder(dividingBy: 1_000)
        return CivilDate.text(seconds: seconds, fraction: "." + Int(rest).padded(to: 3))
    }
}

/// Where a replay stops.
package enum ReplayTarget: Equatable, Sendable, CustomStringConvertible {
    case end
    /// After this entry.
    case index(LogIndex)
    /// Before the first entry with a later time, in Unix milliseconds.
    case time(Int64)

    package var description: String {
        switch self {
        case .end: "the newest state"
        case .index(let index): "the state before entry \(index.rawValue &+ 1)"
        case .time(let milliseconds): ArchivePoint.text(milliseconds)
        }
    }

    func includes(_ point: ArchivePoint) -> Bool {
        switch self {
        case .end: true
        case .index(let index): point.index <= index
        case .time(let milliseconds): point.milliseconds <= milliseconds
        }
    }

    func isAt(_ point: ArchivePoint) -> Bool { self == .index(point.index) || self == .time(point.milliseconds) }
}

extension ObjectHeader {
    package var end: ArchivePoint { ArchivePoint(index: last, milliseconds: lastMilliseconds) }
    /// For a gap: the last state that the log has before it.
    package var beforeGap: ArchivePoint { ArchivePoint(index: first - 1, milliseconds: firstMilliseconds) }
}

extension ImageName {
    package var point: ArchivePoint { ArchivePoint(index: index, milliseconds: milliseconds) }
}

extension Entry {
    /// The entries that Raft appends have the time 0.
    var point: ArchivePoint {
        ArchivePoint(index: index, milliseconds: kind == .normal ? ProposalEnvelope.milliseconds(of: data) ?? 0 : 0)
    }
}

extension LogObject {
    /// The digest of the state after `index`; nil if the object does not tell it.
    func digest(at index: LogIndex) -> UInt64? {
        if index == header.last { return header.digestAfter }
        guard header.kind == .entries, index + 1 >= header.first, index < header.last else { return nil }
        return entries.prefix { $0.index <= index }.reduce(header.digestBefore) { AppliedDigest.extend($0, with: $1) }
    }
}
