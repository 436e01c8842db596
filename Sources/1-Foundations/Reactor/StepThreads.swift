import RaftoralBase

/// The threads on which steps run that may block: not those of Swift's own pool, which has one for each core, and which
/// the rest of the program needs.
final class StepThreads: TaskExecutor {
    let threads: WorkThreads

    init(countMax: Int) { threads = WorkThreads(countMax: countMax) }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        threads.perform { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }

    /// A body that blocks cannot be stopped: its thread ends after it.
    func end() { threads.end(isAwaited: false) }
}
