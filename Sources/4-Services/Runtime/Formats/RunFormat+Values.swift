extension RunFormat {
    /// A `Date` is stored as ISO 8601 text. Before: as seconds since 2001.
    var writesDatesAsText: Bool { isLevel11 }
    /// A strict run refuses a value that loses a property which `==` ignores, and JSON with a key that its type drops. Before: `==`
    /// decided, and keys were dropped.
    var keepsAllProperties: Bool { isLevel11 }
    /// A run whose input does not fit waits for code that takes it. Before: it failed.
    var waitsWithUnfitInput: Bool { isLevel11 }
    /// An update that does not fit its wait is rejected, so its id stays free. Before: it was accepted, and failed.
    var rejectsUnfitUpdates: Bool { isLevel11 }
    /// Large values go to the store, and a reference needs one. Before: none did, and without a store a reference fitted no type.
    var usesStores: Bool { isLevel11 }
    /// Steps can emit values. Before: they could not.
    var hasStreams: Bool { isLevel11 }
    /// A node with a codec refuses values that have not passed it. Before: it took them.
    var refusesUnencodedValues: Bool { isLevel11 }
}
