import RaftoralBase
import RaftoralEngineMessages

extension TimeZoneRules {
    /// Reads a file of the zone database (TZif, RFC 8536) of version 2 or later. Nil: it is none, or counts leap seconds.
    package init?(name: String, release: String, file: [UInt8]) {
        var rest = file[...]
        guard let old = ZoneFileBlock(&rest, timeByteCount: 4), old.hasSuccessor,
            let block = ZoneFileBlock(&rest, timeByteCount: 8), let first = block.offsets.first
        else { return nil }
        self.init(name: name, release: release, offsetSeconds: [first])
        for (time, type) in zip(block.times, block.types) {
            guard Int(type) < block.offsets.count else { return nil }
            append(offset: block.offsets[Int(type)], from: time)
        }
        let footer = rest.dropFirst().prefix { $0 != UInt8(ascii: "\n") }
        guard let summer = SummerTime(footer) else { return nil }
        for (time, offset) in summer.changes where time > block.times.last ?? .min {
            append(offset: offset, from: time)
        }
        guard isWellFormed else { return nil }
    }
}

/// A header with its data (RFC 8536 §3.1, §3.2).
private struct ZoneFileBlock {
    let hasSuccessor: Bool
    let times: [Int64]
    let types: ArraySlice<UInt8>
    let offsets: [Int32]

    init?(_ rest: inout ArraySlice<UInt8>, timeByteCount: Int) {
        func number(_ bytes: ArraySlice<UInt8>, at offset: Int, count: Int) -> Int64 {
            bytes.dropFirst(offset).prefix(count).reduce(0) { $0 << 8 | Int64($1) }
        }
        let header = rest.prefix(44)
        guard header.count == 44, header.starts(with: "TZif".utf8) else { return nil }
        let counts = (0..<6).map { Int(number(header, at: 20 + 4 * $0, count: 4)) }
        let (leapCount, timeCount, typeCount) = (counts[2], counts[3], counts[4])
        let typesStart = timeCount * timeByteCount
        let byteCount = typesStart + timeCount + 6 * typeCount + counts[5] + counts[0] + counts[1]
        let data = rest.dropFirst(44).prefix(byteCount)
        guard leapCount == 0, data.count == byteCount else { return nil }
        hasSuccessor = number(header, at: 4, count: 1) != 0
        times = (0..<timeCount).map { number(data, at: $0 * timeByteCount, count: timeByteCount) }
        types = data.dropFirst(typesStart).prefix(timeCount)
        offsets = (0..<typeCount).map {
            Int32(truncatingIfNeeded: number(data, at: typesStart + timeCount + 6 * $0, count: 4))
        }
        rest = rest.dropFirst(44 + byteCount)
    }
}

/// The rule for the years after the last listed change, such as `CET-1CEST,M3.5.0,M10.5.0/3` (RFC 8536 §3.3).
private struct SummerTime {
    private(set) var changes: [(time: Int64, offset: Int32)] = []
    private var rest: ArraySlice<UInt8>

    init?(_ text: ArraySlice<UInt8>) {
        rest = text
        guard takeName() else { return }
        guard let standard = span().map(-) else { return nil }
        guard takeName() else { return }
        let summer = span().map(-) ?? standard + 3_600
        guard let start = localTime(), let end = localTime(), rest.isEmpty else { return nil }
        for year in 1_970...TimeZoneRules.lastYear {
            let (first, second) = ((start(year) - standard, Int32(summer)), (end(year) - summer, Int32(standard)))
            for (time, offset) in first.0 < second.0 ? [first, second] : [second, first] {
                // Summer time that lasts all year ends when the next one begins.
                if changes.last?.time == time { changes.removeLast() }
                changes.append((time, offset))
            }
        }
    }

    private mutating func take(_ sign: Unicode.Scalar) -> Bool {
        guard rest.first == UInt8(ascii: sign) else { return false }
        rest.removeFirst()
        return true
    }

    private mutating func takeName() -> Bool {
        let count = rest.count
        if take("<") {
            rest = rest.drop { $0 != UInt8(ascii: ">") }.dropFirst()
        } else {
            rest = rest.drop { Character(Unicode.Scalar($0)).isLetter }
        }
        return rest.count < count
    }

    private mutating func number(_ range: ClosedRange<Int>) -> Int? {
        let digits = rest.prefix(3).prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        rest = rest.dropFirst(digits.count)
        return Int(String(decoding: digits, as: UTF8.self)).flatMap { range.contains($0) ? $0 : nil }
    }

    /// `-2`, `+5:30`, `2:00:00`, as seconds.
    private mutating func span() -> Int64? {
        let isNegative = !take("+") && take("-")
        guard var seconds = number(0...167).map({ $0 * 3_600 }) else { return nil }
        for unit in [60, 1] where take(":") { seconds += unit * (number(0...59) ?? 0) }
        return Int64(isNegative ? -seconds : seconds)
    }

    /// `,M3.5.0/2`, `,J60` or `,59`: the local time in each year.
    private mutating func localTime() -> ((Int) -> Int64)? {
        guard take(",") else { return nil }
        let day: (Int) -> Int64
        if take("M") {
            guard let month = number(1...12), take("."), let week = number(1...5), take("."),
                let weekday = number(0...6)
            else { return nil }
            day = { year in
                let first = CivilDate(year: year, month: month)
                let later = (weekday - first.weekday + 7) % 7 + 7 * (week - 1)
                return first.dayNumber + Int64(later < first.monthDayCount ? later : later - 7)
            }
        } else {
            let skipsLeapDay = take("J")
            guard let count = number(0...365) else { return nil }
            day = { year in
                if skipsLeapDay, count >= 60 { return CivilDate(year: year, month: 3).dayNumber + Int64(count - 60) }
                return CivilDate(year: year, month: 1).dayNumber + Int64(skipsLeapDay ? count - 1 : count)
            }
        }
        guard let time = take("/") ? span() : 7_200 else { return nil }
        return { day($0) * CivilDate.secondsPerDay + time }
    }
}
