/// A bucket or a folder whose objects are created, and never replaced. Reads and lists show every completed write. Names are
/// relative to the location of the store, and consist of ASCII letters, digits, `-` and `/`; they may end with `.jsonl`.
/// Confined to the loop.
///
/// Each call completes once, in bounded time, and never before it has returned. It makes one attempt; callers repeat it.
package protocol ObjectStore: AnyObject {
    typealias Completion<Value> = (Result<Value, ObjectStoreError>) -> Void

    /// The URL or the path, for messages. It contains no secret.
    var location: String { get }
    /// Creates the object atomically and durably. The result is false if the name is taken. After a failure the object may
    /// exist, or may still appear.
    func create(_ name: String, _ content: [UInt8], completion: @escaping Completion<Bool>)
    /// The result is nil if there is no such object. An object of more than `byteCountMax` is a failure.
    func get(_ name: String, byteCountMax: Int, completion: @escaping Completion<[UInt8]?>)
    /// Lists the first `countMax` names that begin with `prefix` and sort after `after`, in the order of their bytes. Fewer names
    /// mean that there are no more. `prefix` is empty or ends with `/`; `after` is any text; `countMax` is at most 1,000.
    func list(_ prefix: String, after: String, countMax: Int, completion: @escaping Completion<[String]>)
    /// Succeeds also if there is no such object.
    func delete(_ name: String, completion: @escaping Completion<Void>)
}

package struct ObjectStoreError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The store is unreachable, slow, busy or full. Another attempt may succeed.
        case unavailable
        /// The store has refused the credentials or the request, or the bucket does not exist.
        case refused
        /// The store has answered, but has broken a promise of `ObjectStore`. New credentials would not help.
        case unfit
    }

    package var kind: Kind
    /// Says what happened, to which object, and what to do next.
    package var description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}

extension ObjectStore {
    package func create(_ name: String, _ content: [UInt8]) async throws(ObjectStoreError) -> Bool {
        try await completed { create(name, content, completion: $0) }.get()
    }

    package func get(_ name: String, byteCountMax: Int) async throws(ObjectStoreError) -> [UInt8]? {
        try await completed { get(name, byteCountMax: byteCountMax, completion: $0) }.get()
    }

    package func list(_ prefix: String, after: String, countMax: Int) async throws(ObjectStoreError) -> [String] {
        try await completed { list(prefix, after: after, countMax: countMax, completion: $0) }.get()
    }

    package func delete(_ name: String) async throws(ObjectStoreError) {
        try await completed { delete(name, completion: $0) }.get()
    }
}
