extension RunFormat {
    /// The history says when a task came back from outside the run. Before: a replay could decide a race differently.
    var recordsTurns: Bool { isLevel11 }
    /// The answer to an update takes no suspension, and the handler of a cancelled task fails. Before: a rival could win a race
    /// against a task whose update had been answered.
    var answersAtOnce: Bool { isLevel11 }
    /// Code that asks for a longer wait gets a further timer. Before: a wait kept its length, or a strict run stalled.
    var extendsWaits: Bool { isLevel11 }
    /// A signal that does not fit waits for other code. Before: it was set aside for good.
    var keepsUnfitSignals: Bool { isLevel11 }
    /// No signal overtakes a timer that an unfit signal holds back. Before: a signal that fitted ended the wait at any time.
    var holdsLateSignals: Bool { isLevel12 }
}
