// Level 8: limits count work.
extension Rules {
    /// An attempt keeps its slot when its run ends. Before: the next one began while a worker still executed it.
    var keepsLingeringAttempts: Bool { isLevel8 }
    /// A parent lends its slot to a child. Before: both could wait indefinitely.
    var lendsSlots: Bool { isLevel8 }
    /// Fairness keys take turns under a limit without an attribute. Before: the runs began in the order of their starts.
    var admitsFairly: Bool { isLevel8 }
    /// A successor or a reset with another value of the attribute needs a slot for that value. Before: it kept the old one.
    var comparesSlotKeys: Bool { isLevel8 }
    /// A run that is cancelled while it waits for a limit ends at once. Before: it waited for a slot first.
    var cancelsWaitingRuns: Bool { isLevel8 }
}
