extension Rules {
    /// Swift workers own runs. Before: only nodes did.
    package var hasSwiftWorkers: Bool { isLevel11 }
}
