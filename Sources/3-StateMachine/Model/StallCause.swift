/// Why the code of a Swift run cannot continue. The log stores only the text of the reason, so its beginning carries the cause.
/// Released logs have these beginnings: they must not change.
package enum StallCause: String, CaseIterable {
    case nonDeterminism = "determinism violation"
    case codec = "the codec"

    package init?(reason: String) {
        guard let cause = Self.allCases.first(where: { reason.hasPrefix($0.rawValue) }) else { return nil }
        self = cause
    }
}
