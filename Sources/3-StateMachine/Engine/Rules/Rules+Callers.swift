extension Rules {
    /// Events have the authenticated caller of the entry that has caused them. Before: none had.
    var recordsCallers: Bool { isLevel8 }
}
