import RaftoralBase

/// Repeats the calls that find a store unavailable, so that one lost answer does not end a long command.
package final class RetryingStore: ObjectStore {
    /// The attempts of `raftoral archive` for one request to the store.
    private static let storeAttemptCountMax = 6
    /// The wait after the first of these attempts. It doubles each time.
    private static let storeRetryMilliseconds: UInt64 = 200

    private let store: any ObjectStore
    private let clock: any Clock
    private let willRetry: (ObjectStoreError) -> Void

    package init(_ store: any ObjectStore, clock: any Clock, willRetry: @escaping (ObjectStoreError) -> Void) {
        (self.store, self.clock, self.willRetry) = (store, clock, willRetry)
    }

    package var location: String { store.location }

    /// The name may be taken by an earlier attempt.
    package func create(_ name: String, _ content: [UInt8], completion: @escaping Completion<Bool>) {
        attempt(completion) { [store] in store.create(name, content, completion: $0) }
    }

    package func get(_ name: String, byteCountMax: Int, completion: @escaping Completion<[UInt8]?>) {
        attempt(completion) { [store] in store.get(name, byteCountMax: byteCountMax, completion: $0) }
    }

    package func list(_ prefix: String, after: String, countMax: Int, completion: @escaping Completion<[String]>) {
        attempt(completion) { [store] in store.list(prefix, after: after, countMax: countMax, completion: $0) }
    }

    package func delete(_ name: String, completion: @escaping Completion<Void>) {
        attempt(completion) { [store] in store.delete(name, completion: $0) }
    }

    private func attempt<Value>(
        _ completion: @escaping Completion<Value>, number: Int = 1,
        _ call: @escaping (@escaping Completion<Value>) -> Void
    ) {
        call { [self] result in
            guard case .failure(let error) = result, error.kind == .unavailable, number < Self.storeAttemptCountMax
            else { return completion(result) }
            willRetry(error)
            _ = clock.schedule(after: .milliseconds(Self.storeRetryMilliseconds << UInt64(number - 1))) { [self] in
                attempt(completion, number: number + 1, call)
            }
        }
    }
}
