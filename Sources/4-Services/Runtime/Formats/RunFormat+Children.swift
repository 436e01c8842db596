extension RunFormat {
    /// `children` has a limit by default, and divides many inputs among batches. Before: it started all at once.
    var batchesChildren: Bool { isLevel11 }
    /// The run can call and read objects, and its children and next runs derive the ids of their calls from its keys.
    var callsObjects: Bool { isLevel11 }
}
