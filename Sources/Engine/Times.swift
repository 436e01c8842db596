import RaftoralTemporalMessages

extension Temporal.Duration {
    /// 1,000 years, so that a time plus several is a valid timestamp, which ends with the year 9999.
    static let secondsMax: Int64 = 31_557_600_000

    /// Rounded up; at most `secondsMax`.
    public var milliseconds: Int64 {
        let whole = min(max(seconds, 0), Self.secondsMax) * 1_000
        return whole + (Int64(max(nanos, 0)) + 999_999) / 1_000_000
    }

    public init(milliseconds: Int64) {
        self.init(seconds: milliseconds / 1_000, nanos: Int32(milliseconds % 1_000) * 1_000_000)
    }

    /// Nil for 0, which stands for no limit.
    public init?(limit milliseconds: Int64) {
        if milliseconds == 0 { return nil }
        self.init(milliseconds: milliseconds)
    }
}

extension Temporal.Timestamp {
    public var milliseconds: Int64 { seconds * 1_000 + Int64(nanos) / 1_000_000 }

    public init(milliseconds: Int64) {
        let seconds = milliseconds >= 0 ? milliseconds / 1_000 : (milliseconds - 999) / 1_000
        self.init(seconds: seconds, nanos: Int32(milliseconds - seconds * 1_000) * 1_000_000)
    }
}

extension Optional<Temporal.Duration> {
    /// 0 when there is none.
    public var milliseconds: Int64 { self?.milliseconds ?? 0 }
}

/// The shorter of two spans of which 0 stands for no limit.
func shorter(_ one: Int64, _ other: Int64) -> Int64 { one == 0 ? other : other == 0 ? one : min(one, other) }
