extension Rules {
    /// The owner of a new Swift run stores each attempt of a step before it begins. Before: only in special cases.
    var storesSwiftAttempts: Bool { isLevel12 }
}
