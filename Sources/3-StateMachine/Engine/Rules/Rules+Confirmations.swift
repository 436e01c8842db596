// Level 9: batch jobs that are bound to their preview.
extension Rules {
    /// The home of a spread namespace keeps the confirmed runs of a job for the other shards. Before: each selected its own.
    package var keepsConfirmedRuns: Bool { isLevel9 }
}
