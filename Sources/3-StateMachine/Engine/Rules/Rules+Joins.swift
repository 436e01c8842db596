extension Rules {
    /// A child with the header `raftoral-join` gets the run that its id has already. Before: only the call of an object did.
    var joinsChildren: Bool { isLevel12 }
}
