import FoundationEssentials
import RaftoralBase
import RaftoralModel
import RaftoralProtobuf
import RaftoralTransport
import Synchronization

/// Keeps the values that are too large for a history, which then has their names and checksums.
///
/// Give the same store to all nodes, workers and clients that exchange such values. Its methods run off the event loop, several at a
/// time. Each makes one attempt: Raftoral repeats it, and cancels it if it takes too long. Nothing deletes an object but you.
public protocol PayloadStore: Sendable {
    /// Returns only once the object is durable.
    /// - Parameter name: `YYYY-MM-DD/` and 32 hexadecimal digits. No name comes twice.
    func put(_ name: String, _ data: [UInt8]) async throws
    /// Nil: there is no such object.
    /// - Parameter byteCountMax: a longer object is damaged, so you need not read more of it.
    func get(_ name: String, byteCountMax: Int) async throws -> [UInt8]?
}

/// Why one attempt to transfer a large value has failed.
package struct StoreFailure: Error, CustomStringConvertible {
    package enum Kind: Sendable {
        /// Another attempt may succeed.
        case unavailable
        /// The object is missing or changed, or the reference is none.
        case dataLoss
        /// The process has no store, or the value is too large for one.
        case refused
    }

    package let kind: Kind
    package let description: String

    init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}

/// What a history has in place of a large value. docs/reference/workers.md has the format, which all SDKs share.
package struct PayloadReference: Sendable {
    /// A larger value of a Swift workflow or client goes to its store.
    package static let inlineByteCountMax = 128 << 10
    /// A value of a Swift workflow or client that has a store, before and after the codec.
    package static let storedByteCountMax = 256 << 20

    let name: String
    let size: Int
    private let checksum: String

    /// Whoever may signal a run can write a reference, so no other name reaches the store.
    init?(_ payload: Payload) {
        let members = JSONReader(payload.data[...])
        guard let name = members.member("name"), let size = members.integer("size"),
            let checksum = members.member("sha256"), (1...Int64(Self.storedByteCountMax)).contains(size),
            name.utf8.count == 43
        else { return nil }
        for (index, byte) in name.utf8.enumerated() {
            let allowed = index == 10 ? "/" : index == 4 || index == 7 ? "-" : index < 10 ? "0123456789" : Self.digits
            guard allowed.utf8.contains(byte) else { return nil }
        }
        self.name = name
        self.size = Int(size)
        self.checksum = checksum
    }

    /// Each attempt has a name of its own, so one that is late or cut off cannot damage an object in use.
    private init(newFor object: [UInt8]) {
        let day = CivilDate.text(seconds: Int64(Date().timeIntervalSince1970)).prefix(10)
        name = "\(day)/\((0..<16).map { _ in UInt8.random(in: 0 ... .max) }.hexadecimal)"
        size = object.count
        checksum = Digest.sha256(object).hexadecimal
    }

    private var payload: Payload {
        let json = #"{"name":"\#(name)","size":\#(size),"sha256":"\#(checksum)"}"#
        return Payload(encoding: SDKName.referenceEncoding, data: Array(json.utf8))
    }

    private static let digits = "0123456789abcdef"
}

// One attempt each.
extension PayloadReference {
    /// Returns the reference, once its object is durable.
    /// - Parameter value: as the codec has returned it.
    package static func upload(_ value: Payload, to store: any PayloadStore) async throws(StoreFailure) -> Payload {
        let byteCount = value.data.count
        return try await attempt("upload a value of \(byteCount) bytes", byteCount: byteCount) {
            let object = FieldWriter.encode { value.writeFields(to: &$0) }
            guard object.count <= storedByteCountMax else {
                throw StoreFailure(.refused, tooLarge("encoded value", object.count, storedByteCountMax))
            }
            let reference = PayloadReference(newFor: object)
            try await store.put(reference.name, object)
            return reference.payload
        }
    }

    /// Returns the value that a reference stands for, as the codec had returned it.
    package static func download(_ payload: Payload, from store: (any PayloadStore)?) async throws(StoreFailure)
        -> Payload
    {
        guard let reference = PayloadReference(payload) else {
            let text = shortened(String(decoding: payload.data.prefix(200), as: UTF8.self))
            throw StoreFailure(
                .dataLoss, "\(text) is not a valid reference to a large value: reset the run to before it")
        }
        let name = reference.name
        guard let store else {
            throw StoreFailure(
                .refused, "a value is in the object \(name), but this process has no store: give it the option `store`")
        }
        return try await attempt("download the object \(name)", byteCount: reference.size) {
            guard let object = try await store.get(name, byteCountMax: reference.size + 1) else {
                let remedy = "restore it, and check that all processes use the same store"
                throw StoreFailure(.dataLoss, "the object \(name) is missing from the store: \(remedy)")
            }
            guard object.count == reference.size, Digest.sha256(object).hexadecimal == reference.checksum else {
                throw StoreFailure(
                    .dataLoss, "the object \(name) has changed in the store: restore its original content")
            }
            return Payload(fields: NumberedFields(object[...]))
        }
    }

    /// A transfer of a Swift process is given up after this time, and 8 s more for each MiB.
    static let transferSecondsMax = 60
    /// Transfers that a Swift process has given up, and whose store has not returned. With so many, further ones fail at once.
    static let hangingTransferCountMax = 64
    private static let hangingCount = Atomic(0)

    /// The store may ignore its cancellation, so nothing waits for it after that.
    private static func attempt(
        _ deed: String, byteCount: Int, _ work: @escaping @Sendable () async throws -> Payload
    ) async throws(StoreFailure) -> Payload {
        @Sendable func failure(_ problem: String) -> StoreFailure {
            StoreFailure(.unavailable, "cannot \(deed) (\(problem)): check the store and its permissions")
        }
        guard hangingCount.load(ordering: .relaxed) < hangingTransferCountMax else {
            throw failure("too many earlier transfers still hang")
        }
        let outcome = Promise<Result<Payload, StoreFailure>?>()
        let task = Task.detached {
            do { outcome.fulfill(.success(try await work())) } catch {
                outcome.fulfill(.failure(error as? StoreFailure ?? failure(describe(error))))
            }
        }
        let seconds = transferSecondsMax + byteCount >> 17
        let timer = Task.detached {
            try? await Task.sleep(for: .seconds(seconds))
            outcome.fulfill(nil)
        }
        defer { timer.cancel() }
        let result = await withTaskCancellationHandler {
            await outcome.wait()
        } onCancel: {
            outcome.fulfill(nil)
        }
        if let result { return try result.get() }
        hangingCount.add(1, ordering: .relaxed)
        // A cancellation runs the store's handlers, which may block.
        Task.detached {
            task.cancel()
            await task.value
            hangingCount.subtract(1, ordering: .relaxed)
        }
        throw failure("no answer within \(seconds) s")
    }

    /// The pauses between the attempts of a transfer.
    package static func backoff(after attempt: UInt32) -> Nanoseconds {
        RetryPolicy(initialBackoff: .milliseconds(100), backoffMax: .seconds(10)).backoff(after: attempt)
    }

    /// Whether a value goes to the store.
    /// - Parameters:
    ///   - limit: of a value in the history. A quarter of it is left for what surrounds the value.
    ///   - mayBeForeign: a run of an SDK that cannot read references may get it, so it stays for as long as it fits.
    package static func isNeeded(for value: Payload, limit: Int, mayBeForeign: Bool) -> Bool {
        !value.isReference && value.data.count > min(limit / 4 * 3, mayBeForeign ? .max : inlineByteCountMax)
    }
}

extension Payload {
    package var isReference: Bool { encoding == SDKName.referenceEncoding }
}
