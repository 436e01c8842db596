import RaftoralBase
import RaftoralClient
import RaftoralObjectStores
import RaftoralReactor

/// Keeps large values in a bucket with the API of Amazon S3: `try S3PayloadStore("s3://bucket/values")`.
///
/// It finds its endpoint and its credentials in the `AWS_*` variables and files, as the archive of a node does, and needs libcurl.
public final class S3PayloadStore: PayloadStore {
    private let thread: LoopThread
    private let bucket: LoopOwned<any ObjectStore>

    /// Starts a thread, and does not call the bucket. Throws for a wrong URL, and without credentials.
    public init(_ url: String) async throws {
        guard url.hasPrefix("s3://") else {
            throw WorkflowFailure("the store '\(url)' is no URL of the form s3://BUCKET/PREFIX: correct it")
        }
        let thread = try LoopThread(name: "raftoral store")
        let loop = thread.loop
        do {
            bucket = try await loop.hop { Result { LoopOwned(try ObjectStores.open(url, on: loop), by: loop) } }.get()
        } catch {
            await thread.end()
            throw error
        }
        self.thread = thread
    }

    deinit { thread.loop.stop() }

    public func put(_ name: String, _ data: [UInt8]) async throws {
        // Names are random, so only a repetition of this request can have taken it.
        _ = try await call { bucket, done in bucket.create(name, data, completion: done) }
    }

    public func get(_ name: String, byteCountMax: Int) async throws -> [UInt8]? {
        try await call { bucket, done in bucket.get(name, byteCountMax: byteCountMax, completion: done) }
    }

    private func call<Value: Sendable>(
        _ begin: @escaping @Sendable (any ObjectStore, @escaping (Result<Value, ObjectStoreError>) -> Void) -> Void
    ) async throws -> Value {
        try await thread.loop.hop { [self] in await completed { begin(bucket.value, $0) } }.get()
    }
}
