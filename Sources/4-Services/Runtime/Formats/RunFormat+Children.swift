extension RunFormat {
    /// `children` has a limit by default, and divides many inputs among batches. Before: it started all at once.
    var batchesChildren: Bool { isLevel11 }
    /// A child without `idReuse` gets the run that its id has already. Before: it ran that id again, and failed while it was running.
    var joinsChildren: Bool { isLevel12 }
    /// A run compares its call of an object with the first one of its id, if a codec keeps the node from that. Before: it joined any.
    var comparesCalls: Bool { isLevel12 }
    /// The run can call and read objects, and its children and next runs derive the ids of their calls from its keys.
    var callsObjects: Bool { isLevel11 }
}
