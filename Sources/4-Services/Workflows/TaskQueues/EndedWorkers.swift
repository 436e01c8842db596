import RaftoralBase

/// Workers that have shut down lately, by their instance keys. A poll that was on its way then gets an empty answer at once: the worker
/// waits for it.
struct EndedWorkers {
    private struct Key: Hashable {
        let namespace: UTF8Key
        let instance: UTF8Key
    }

    private var keys: Set<Key> = []
    private var arrivals: Deque<(key: Key, expires: Nanoseconds)> = []
    private let limits: NodeLimits

    init(limits: NodeLimits) { self.limits = limits }

    mutating func add(_ instance: String, in namespace: String, now: Nanoseconds) {
        dropExpired(now: now)
        let key = Key(namespace: UTF8Key(namespace), instance: UTF8Key(instance))
        guard !instance.isEmpty, keys.insert(key).inserted else { return }
        // SDKs give a poll 10 s more than a node does.
        arrivals.append((key, now + .milliseconds(limits.pollMilliseconds) + .seconds(10)))
        if arrivals.count > limits.listedWorkerCountMax { keys.remove(arrivals.removeFirst().key) }
    }

    mutating func contains(_ instance: String, in namespace: String, now: Nanoseconds) -> Bool {
        guard !keys.isEmpty else { return false }
        dropExpired(now: now)
        return keys.contains(Key(namespace: UTF8Key(namespace), instance: UTF8Key(instance)))
    }

    private mutating func dropExpired(now: Nanoseconds) {
        while let first = arrivals.first, first.expires <= now { keys.remove(arrivals.removeFirst().key) }
    }
}
