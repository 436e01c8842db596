// Level 9: one side of a move is open at a time.
extension Rules {
    /// The copy of a schedule cannot become active beside its original, and takes over all waiting actions. Before: both could act,
    /// and actions beyond the catch-up window were lost.
    package var handsOverSchedules: Bool { isLevel9 }
}
