// Level 9: shards behave as one group.
extension Rules {
    /// An update that is sent again finds the run that has accepted it. Before: it acted again in the next run of its workflow id.
    package var remembersUpdates: Bool { isLevel9 }
}
