import Foundation

/// `make test-all` tries a few seeds or variants of a test. `make release-check` sets RAFTORAL_VARIANTS=all.
enum Variants {
    static let areAll = ProcessInfo.processInfo.environment["RAFTORAL_VARIANTS"] == "all"

    /// The seeds from 1 on.
    static func seeds(few: UInt64, all: UInt64) -> ClosedRange<UInt64> { 1...(areAll ? all : few) }

    /// The first variant and then every `step`-th one, or all of them.
    static func every<Variant>(_ step: Int, of variants: [Variant]) -> [Variant] {
        stride(from: 0, to: variants.count, by: areAll ? 1 : step).map { variants[$0] }
    }
}
