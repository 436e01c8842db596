import RaftoralBase
import RaftoralCoreTemporalMessages

extension Temporal.Duration {
    /// A timeout, delay or timer. A time plus several of them is still a valid timestamp, which ends with the year
    /// 9999.
    @inlinable package static var secondsMax: Int64 { 31_557_600_000 }

    /// Rounded up; at most `secondsMax`.
    @inlinable public var milliseconds: Int64 {
        let whole = min(max(seconds, 0), Self.secondsMax) * 1_000
        return whole + (Int64(max(nanos, 0)) + 999_999) / 1_000_000
    }

    @inlinable public init(milliseconds: Int64) {
        self.init(seconds: milliseconds / 1_000, nanos: Int32(milliseconds % 1_000) * 1_000_000)
    }

    /// Nil for 0, which stands for no limit.
    @inlinable public init?(limit milliseconds: Int64) {
        if milliseconds == 0 { return nil }
        self.init(milliseconds: milliseconds)
    }
}

extension Temporal.Timestamp {
    @inlinable public var milliseconds: Int64 {
        seconds.saturatingProduct(1_000).saturatingSum(Int64(nanos) / 1_000_000)
    }

    @inlinable public init(milliseconds: Int64) {
        let (seconds, rest) = (milliseconds / 1_000, Int32(milliseconds % 1_000))
        self.init(seconds: rest < 0 ? seconds - 1 : seconds, nanos: (rest < 0 ? rest + 1_000 : rest) * 1_000_000)
    }
}

extension Optional<Temporal.Duration> {
    /// 0 when there is none.
    @inlinable public var milliseconds: Int64 { self?.milliseconds ?? 0 }
}
