// Level 9: shards behave as one group.
extension Rules {
    /// An update that is sent again finds the run that has accepted it. Before: it acted again in the next run of its workflow id.
    var remembersUpdates: Bool { isLevel9 }

    /// A child in another shard gets its first task when its parent has recorded its start. Before: at once, also after the parent's end.
    var confirmsChildren: Bool { isLevel9 }

    /// A run's messages wait for those of the earlier runs of its id. Before: a successor repeated some remote ones, and overtook the rest.
    var ordersMessagesOfRuns: Bool { isLevel9 }

    /// An ended run keeps the answers from its own group, too. Before: a reset sent those messages again.
    var keepsLocalAnswers: Bool { isLevel9 }

    /// A change of a schedule's times keeps all overdue actions, or is refused. Before: it dropped those beyond 256.
    package var keepsOverdueActions: Bool { isLevel9 }

    /// An attempt whose answer was lost obeys a cancellation or a pause that has come meanwhile. Before: its poll got it again.
    var withholdsReclaimedAttempts: Bool { isLevel9 }

    /// The state records the time of a mark of `cluster verify`, and of an unreadable entry. Before: after a restart, the next entry
    /// could be earlier than these.
    package var timesAllEntries: Bool { isLevel11 }
}
