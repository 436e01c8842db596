extension Rules {
    /// A start whose id and type name an object is a call of it. Before: it began an ordinary workflow.
    package var hasObjects: Bool { isLevel10 }
    /// An object's state, and a client's argument for a function or an object, are refused if they are nested too deeply.
    /// Before: they could stall a run.
    var limitsValueDepth: Bool { isLevel11 }
    /// The state of a call has the name of its method. Before: only its first event had.
    var notesMethods: Bool { isLevel11 }
    /// A start of a Swift run can be a call. Before: it began an ordinary workflow, whatever its id.
    package var hasSwiftObjects: Bool { isLevel11 }
}
