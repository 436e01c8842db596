// Level 11: limits, rates and schedules follow the code of their apps.
extension Rules {
    /// A change by hand is noted as an override, and no creation undoes it. Before: a creation brought a removed limit back.
    package var notesOverrides: Bool { isLevel11 }

    /// Swift steps can wait in step queues, and the Swift child of a run with a key inherits that. Before: it had none.
    package var queuesSwiftSteps: Bool { isLevel11 }
}
