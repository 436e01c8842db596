/// Waits until `start` calls back, which it does at most once. A loop that stops drops its callbacks, so the continuation is
/// unchecked.
package func completed<Value: Sendable>(_ start: (@escaping (Value) -> Void) -> Void) async -> Value {
    await withUnsafeContinuation { continuation in start { continuation.resume(returning: $0) } }
}

extension Work {
    /// Runs `body` off the loop, and waits for it.
    package func run<Output: Sendable, Failure>(_ body: @escaping @Sendable () throws(Failure) -> Output)
        async throws(Failure) -> Output
    {
        try await completed { perform({ Result(catching: body) }, completion: $0) }.get()
    }
}
