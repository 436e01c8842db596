extension Rules {
    /// A start whose id and type name an object is a call of it. Before: it began an ordinary workflow.
    package var hasObjects: Bool { isLevel10 }
}
