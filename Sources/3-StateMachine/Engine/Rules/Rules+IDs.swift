// Level 11: an id stands for one request. The workflows of Temporal's SDKs keep Temporal's rules.
extension Rules {
    /// A start without a reuse policy gets the run of a function or a Swift workflow that has its id, or is refused. Before: it ran an
    /// ended one again.
    package var runsIDsOnce: Bool { isLevel11 }
    /// A call of an object is refused if its id has another method or input. Before: it got the outcome of that other call.
    var comparesCalls: Bool { isLevel11 }
    /// A function knows the chosen ids of its signals and updates for a day after continue-as-new, and refuses other requests under
    /// them. Before: for minutes, and another request counted as a repetition.
    var keepsChosenIDs: Bool { isLevel11 }
    /// A start that asks for the seed of its namespace gets it, as does a plain start of a Swift workflow. Before: neither did.
    var seedsKeys: Bool { isLevel11 }
    /// A refusal for the backlog of an object has a reason code. Before: only its message told it from a quota.
    var namesFullBacklogs: Bool { isLevel11 }
}

// Level 12.
extension Rules {
    /// A deleted function or Swift workflow keeps its id taken, and so does one that has not completed. Before: the id was free.
    var marksIDs: Bool { isLevel12 }
    /// A caller that asks for it gets the first input under its id, if a codec has encoded that. Before: any such call joined.
    var letsCallersCompare: Bool { isLevel12 }
    /// A child or a call with a negative delay begins now. Before: it was refused.
    var takesPastDelays: Bool { isLevel12 }
}
