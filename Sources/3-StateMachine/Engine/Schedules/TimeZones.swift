import RaftoralBase
import RaftoralEngineMessages

/// The zones that a group knows, by name. They are replicated, so that all nodes compute the same times, whatever their files say.
public typealias TimeZones = [String: TimeZoneRules]

extension TimeZones {
    /// Nil: the group does not know the zone.
    package func rules(of name: String) -> TimeZoneRules? { TimeZoneRules.isUTC(name) ? .utc : self[name] }
}

// Times are seconds since 1970. A local time is counted as if its zone were UTC.
extension TimeZoneRules {
    package static let utc = TimeZoneRules(offsetSeconds: [0])
    /// Schedules end with this year, and so do the changes of clocks that a zone has.
    package static let lastYear = 2_100
    /// The first second after it.
    package static let endSeconds = CivilDate(year: lastYear + 1, month: 1).dayNumber * CivilDate.secondsPerDay
    /// Changes of clocks in one time zone, from 1970 to 2100.
    private static let changeCountMax = 1_000
    /// The name of a time zone.
    private static let nameByteCountMax = 64
    /// No local time is further from UTC (RFC 8536 §3.2).
    private static let widestOffset: Int64 = 26 * 3_600

    package static func isUTC(_ name: String) -> Bool { name.isEmpty || name == "UTC" || name == "Etc/UTC" }

    /// Such a name is a path below the zone database, and cannot leave it. `localtime` there is a link to the machine's own zone.
    package static func isName(_ text: String) -> Bool {
        guard text.utf8.count <= nameByteCountMax else { return false }
        return text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).allSatisfy { part in
            guard let first = part.first, Unicode.Scalar(first).properties.isUppercase else { return false }
            return part.allSatisfy { byte in
                let character = Character(Unicode.Scalar(byte))
                return character.isASCII && (character.isLetter || character.isNumber || "_+-".contains(character))
            }
        }
    }

    package var isWellFormed: Bool {
        Self.isName(name) && release.utf8.count <= Self.nameByteCountMax && changeSeconds.count <= Self.changeCountMax
            && offsetSeconds.count == changeSeconds.count + 1
            && zip(changeSeconds, changeSeconds.dropFirst()).allSatisfy { $0 < $1 }
            && changeSeconds.allSatisfy { (0...Self.endSeconds).contains($0) }
            && offsetSeconds.allSatisfy { abs(Int64($0)) <= Self.widestOffset }
    }

    /// The offset at this time, and when it changes next; `Int64.max` for never.
    package func period(at time: Int64) -> (offset: Int64, end: Int64) {
        let place = changeSeconds.partitioningIndex { $0 > time }
        return (Int64(offsetSeconds[place]), place < changeSeconds.count ? changeSeconds[place] : .max)
    }

    /// The first time from `start` on whose local time matches.
    /// - Parameter isOnce: as in cron(8), a repeated local time matches only the first time, and a skipped one at the end of the gap.
    ///   Otherwise the one matches twice, and the other never.
    /// - Parameter match: the first local time that matches, from the given one on. That one is never negative.
    package func firstTime(from start: Int64, isOnce: Bool, _ match: (Int64) -> Int64?) -> Int64? {
        if isOnce {
            return match(max(0, latestLocalTime(before: start) + 1)).map { firstTime(reaching: $0, from: start) }
        }
        var time = start
        while true {
            let (offset, end) = period(at: time)
            if let local = match(max(0, time + offset)), local - offset < end { return local - offset }
            guard end < .max, let later = match(max(0, end - Self.widestOffset)) else { return nil }
            time = max(end, later - Self.widestOffset)
        }
    }

    /// The latest local time that clocks have shown before `start`. They may have been set back since.
    private func latestLocalTime(before start: Int64) -> Int64 {
        var (time, latest) = (start - 2 * Self.widestOffset, Int64.min)
        while time < start {
            let (offset, end) = period(at: time)
            (time, latest) = (end, max(latest, min(end, start) - 1 + offset))
        }
        return latest
    }

    /// When clocks first show this local time, or a later one.
    private func firstTime(reaching local: Int64, from start: Int64) -> Int64 {
        var time = max(start, local - Self.widestOffset)
        while true {
            let (offset, end) = period(at: time)
            if local - offset < end { return max(time, local - offset) }
            time = end
        }
    }

    /// Adds a change after all others, unless it changes nothing.
    package mutating func append(offset: Int32, from time: Int64) {
        guard offset != offsetSeconds.last, time > changeSeconds.last ?? .min, time < Self.endSeconds else { return }
        guard time > 0 else {
            offsetSeconds = [offset]
            return
        }
        changeSeconds.append(time)
        offsetSeconds.append(offset)
    }

    /// These rules up to `time`, and those of a later release after it. So times that have passed do not come again.
    package func continued(by later: TimeZoneRules, after time: Int64) -> TimeZoneRules {
        let count = changeSeconds.partitioningIndex { $0 > time }
        var rules = TimeZoneRules(
            name: name, release: later.release, changeSeconds: Array(changeSeconds[..<count]),
            offsetSeconds: Array(offsetSeconds[...count]))
        rules.append(offset: Int32(later.period(at: time + 1).offset), from: time + 1)
        for (change, offset) in zip(later.changeSeconds, later.offsetSeconds.dropFirst()) where change > time + 1 {
            rules.append(offset: offset, from: change)
        }
        return rules
    }
}
