extension RunFormat {
    /// Each attempt of a step is stored before it begins, so the history shows how far the code has come. Before: a new owner had to
    /// assume that its predecessor had acted on all that it may have received, and it began again with the first attempt.
    var storesAttempts: Bool { isLevel12 }
    /// No new call acts while the history has calls that the code has not reached. Before: those of a loop in another order did.
    var keepsOrder: Bool { isLevel12 }
}
