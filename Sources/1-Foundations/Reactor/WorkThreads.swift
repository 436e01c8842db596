import RaftoralBase
import RaftoralCUV
import RaftoralLibC

/// Threads for what would block a loop, each started when all before it are busy.
///
/// An item goes to the thread that became idle last: what it will touch is still near, and the others sleep on.
///
/// libuv's pool wakes the thread that has slept longest. Its `uv_async_send` (1.44) makes the woken loop call
/// `sched_yield` until it returns, which takes 4 ms and more on a busy machine. So the node has its own threads, and
/// they wake the loop by an eventfd.
final class WorkThreads: @unchecked Sendable {
    // Unchecked, because all state is under `lock`.
    private let lock = Lock()
    private let countMax: Int
    private var waiting = Deque<Item>()
    private var threads: [WorkThread] = []
    private var idle: [WorkThread] = []
    private var isEnding = false

    typealias Item = @Sendable () -> Void

    init(countMax: Int) { self.countMax = countMax }

    var count: Int { lock.withLock { threads.count } }

    /// Dropped after the end.
    func perform(_ item: @escaping Item) {
        lock.lock()
        if isEnding { return lock.unlock() }
        if let thread = idle.popLast() {
            waiting.append(item)
            lock.unlock()
            return thread.wake()
        }
        if threads.count < countMax, let thread = WorkThread(of: self) { threads.append(thread) }
        let mustRunHere = threads.isEmpty
        if !mustRunHere { waiting.append(item) }
        lock.unlock()
        // The system has no thread to give: late is better than never.
        if mustRunHere { item() }
    }

    /// Ends the threads once nothing waits, and waits for that if `isAwaited`.
    func end(isAwaited: Bool = true) {
        let all = lock.withLock {
            isEnding = true
            defer { (threads, idle) = ([], []) }
            return threads
        }
        for thread in all { thread.wake() }
        for thread in all { if isAwaited { thread.join() } else { thread.detach() } }
    }

    /// Ends the threads once each has done what it is doing, without waiting for that. What has not begun never does.
    func abandon() {
        lock.withLock { waiting.removeAll() }
        end(isAwaited: false)
    }

    /// The life of a thread.
    fileprivate func serve(_ thread: WorkThread) {
        while true {
            lock.lock()
            if let item = waiting.popFirst() {
                lock.unlock()
                item()
            } else if isEnding {
                return lock.unlock()
            } else {
                idle.append(thread)
                lock.unlock()
                thread.waitForWake()
            }
        }
    }
}

private final class WorkThread: @unchecked Sendable {
    // Unchecked, because a semaphore is made for it, and `handle` is set before anybody else knows the thread.
    private let owner: WorkThreads
    private let semaphore = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)
    private var handle = pthread_t()

    /// Nil when the system gives no thread.
    init?(of owner: WorkThreads) {
        self.owner = owner
        invariant(sem_init(semaphore, 0, 0) == 0, "a semaphore can be made")
        // Balanced by the thread, once it runs.
        let this = Unmanaged.passRetained(self)
        let code = pthread_create(
            &handle, nil,
            { this in
                if let this {
                    let thread = Unmanaged<WorkThread>.fromOpaque(this).takeRetainedValue()
                    TrapNote.withSignalStack { thread.owner.serve(thread) }
                }
                return nil
            }, this.toOpaque())
        if code != 0 {
            this.release()
            return nil
        }
    }

    deinit {
        sem_destroy(semaphore)
        semaphore.deallocate()
    }

    func wake() { sem_post(semaphore) }

    func waitForWake() { _ = retrying { sem_wait(semaphore) } }

    func join() { pthread_join(handle, nil) }

    func detach() { pthread_detach(handle) }
}
