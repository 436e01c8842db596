// Level 9: a command does all that it says, or nothing.
extension Rules {
    /// An imported Swift run cannot be reset. Before: the new run waited for a worker that cannot exist.
    var refusesImportedSwiftResets: Bool { isLevel9 }
}
