import RaftoralBase
import RaftoralEngineMessages

// A caller that has lost its answer repeats the command. That must not undo what another operator has done since.
extension ActivityControl {
    /// Request ids that an activity remembers for each of pause, unpause, reset and a change of its options.
    fileprivate static let rememberedCountMax = 8
    fileprivate static let kindMask: Int64 = 3

    /// A hash of the request id, with the kind of the command in its lowest bits. Nil: it has no request id.
    fileprivate var fingerprint: Int64? {
        let kind: Int64 =
            switch self {
            case .pause: 0
            case .unpause: 1
            case .reset: 2
            case .options: 3
            }
        let requestID = names.requestID
        guard !requestID.isEmpty else { return nil }
        var hash = StableHash()
        hash.add(requestID)
        return Int64(bitPattern: hash.mixed) & ~Self.kindMask | kind
    }
}

extension ActivityPart {
    /// Returns nil if the command is new.
    func answer(toRepeated control: ActivityControl, _ rules: Rules) -> ExecutionResult? {
        let open = run.activityMemory.open.index(of: control.names.activityID, rules).map {
            run.activityMemory.open[$0]
        }
        // Only a standalone activity gets commands after its end.
        guard let activity = open ?? run.state.abandonedActivities.first, let fingerprint = control.fingerprint,
            activity.controlFingerprints.contains(fingerprint)
        else { return nil }
        guard case .options = control else { return .done }
        return .options(answeredOptions(of: activity, rules))
    }

    func remember(_ control: ActivityControl, _ rules: Rules) {
        guard rules.remembersControls, let fingerprint = control.fingerprint else { return }
        if let index = run.activityMemory.open.index(of: control.names.activityID, rules) {
            modify(index) { $0.remember(fingerprint) }
        } else if run.kind == .activity, !run.state.abandonedActivities.isEmpty {
            run.state.abandonedActivities[0].remember(fingerprint)
        }
    }
}

extension PendingActivity {
    fileprivate mutating func remember(_ fingerprint: Int64) {
        let known = controlFingerprints
        let alike = known.indices.filter { (known[$0] ^ fingerprint) & ActivityControl.kindMask == 0 }
        if alike.count >= ActivityControl.rememberedCountMax { controlFingerprints.remove(at: alike[0]) }
        controlFingerprints.append(fingerprint)
    }
}
