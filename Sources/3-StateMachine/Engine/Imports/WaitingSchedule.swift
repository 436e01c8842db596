import RaftoralTemporalMessages

extension Temporal.ScheduleState {
    /// The copy of a schedule has these notes until it takes over from its original.
    package static let waitingNotes = "Paused by raftoral import: the original may still be active"

    package var isWaiting: Bool { paused && notes == Self.waitingNotes }
}
