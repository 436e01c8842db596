extension Rules {
    /// The state store has version 6, whose rows may be compressed. Before: version 5.
    package var packsRows: Bool { isLevel8 }
}
