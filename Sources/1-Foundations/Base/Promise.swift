/// A value that comes once, from any thread, and that one task waits for.
///
/// `withCheckedContinuation` may suspend before it runs its closure, and the value may come meanwhile. So whether it is
/// there is asked inside of the closure only, which is easily forgotten: wait by this type for what can come early.
package final class Promise<Value: Sendable>: @unchecked Sendable {
    // Unchecked, because the lock guards all state.
    private let lock = Lock()
    private var value: Value?
    private var waiter: CheckedContinuation<Value, Never>?

    package init() {}

    /// The first value counts; later ones are ignored.
    package func fulfill(_ value: Value) {
        let waiter: CheckedContinuation<Value, Never>? = lock.withLock {
            guard self.value == nil else { return nil }
            self.value = value
            return self.waiter.take()
        }
        waiter?.resume(returning: value)
    }

    /// To be called once.
    package func wait() async -> Value {
        await withCheckedContinuation { continuation in
            let early: Value? = lock.withLock {
                if value == nil { waiter = continuation }
                return value
            }
            if let early { continuation.resume(returning: early) }
        }
    }
}
