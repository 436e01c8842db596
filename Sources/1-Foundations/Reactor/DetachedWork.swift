import RaftoralBase

/// Threads for calls that may never return, such as those to a network mount. They are apart from the threads that write the log,
/// and neither the end of the loop nor that of the process waits for them. Confined to the loop.
package final class DetachedWork: LoopResource {
    private let loop: EventLoop
    private let threads: WorkThreads
    private var idleThreadCount: Int
    private var lastID: UInt64 = 0
    /// Bodies wait here and not in `threads`, so that one whose time is over is released with all that it holds.
    private var waiting: [(id: UInt64, body: @Sendable () -> Void)] = []
    private var completions: [UInt64: (_ hasRun: Bool) -> Void] = [:]

    package init(on loop: EventLoop, threadCountMax: Int) {
        self.loop = loop
        threads = WorkThreads(countMax: threadCountMax)
        idleThreadCount = threadCountMax
        if !loop.adopt(self) { threads.abandon() }
    }

    /// Completes once, with nil after the timeout. Then a body that has begun may still end, and any other never begins.
    package func perform<Output: Sendable>(
        within timeout: Nanoseconds, _ body: @escaping @Sendable () -> Output, completion: @escaping (Output?) -> Void
    ) {
        lastID += 1
        let (id, slot) = (lastID, OutputSlot<Output>())
        let timer = loop.clock.schedule(after: timeout) { [self] in
            waiting.removeAll { $0.id == id }
            completions.removeValue(forKey: id)?(false)
        }
        completions[id] = { hasRun in
            timer.cancel()
            completion(hasRun ? slot.take() : nil)
        }
        waiting.append((id, { slot.output = body() }))
        startNext()
    }

    private func startNext() {
        guard idleThreadCount > 0, !waiting.isEmpty else { return }
        idleThreadCount -= 1
        let (id, body) = waiting.removeFirst()
        loop.perform(WorkItem(loop: loop, body: body, completion: { [weak self] in self?.didRun(id) }), on: threads)
    }

    private func didRun(_ id: UInt64) {
        idleThreadCount += 1
        startNext()
        completions.removeValue(forKey: id)?(true)
    }

    func loopWillClose() {
        (waiting, completions) = ([], [:])
        threads.abandon()
        loop.release(self)
    }
}
