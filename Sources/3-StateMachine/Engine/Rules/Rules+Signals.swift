extension Rules {
    /// The end of a function's or a Swift workflow's run lists its unread signals, and passes some on. Before: a completion dropped
    /// them all, and a function carried them to its next run in one header.
    package var passesUnreadSignals: Bool { isLevel12 }
}
