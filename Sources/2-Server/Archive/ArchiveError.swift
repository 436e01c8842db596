import RaftoralBase
import RaftoralStorage

/// `object` is the full location of an object.
package enum ArchiveError: Error, Sendable, CustomStringConvertible {
    case store(ObjectStoreError)
    /// The local disk has failed.
    case storage(StorageError)
    case missing(object: String)
    case damaged(object: String, reason: String)
    /// The object is whole, but belongs elsewhere.
    case foreign(object: String, reason: String)
    case tooNew(object: String, reason: String)
    /// The keys that were given do not open the object.
    case locked(object: String, reason: String)
    /// The request cannot be carried out. The text says why, and what to do.
    case refused(String)

    /// Another attempt may succeed without an operator.
    package var isTransient: Bool {
        switch self {
        case .store(let error): error.kind == .unavailable
        case .storage(.noSpace): true
        default: false
        }
    }

    /// An object is of no use with these keys, which a later image can make up for.
    var isDamage: Bool {
        switch self {
        case .missing, .damaged, .foreign, .locked: true
        case .store, .storage, .tooNew, .refused: false
        }
    }

    /// What has happened, without the advice.
    var cause: String { isDamage ? String(description.split(separator: ". Put back")[0]) : description }

    package var description: String {
        let remedy = "Put back a copy of the original, or restore a time that does not need it"
        return switch self {
        case .store(let error): error.description
        case .storage(let error): "\(error)"
        case .missing(let object): "\(object) is missing. \(remedy)"
        case .damaged(let object, let reason): "\(object) is damaged: \(reason). \(remedy)"
        case .foreign(let object, let reason): "\(object) is foreign: \(reason). \(remedy)"
        case .tooNew(let object, let reason): "\(object) is too new: \(reason). Use a newer release of Raftoral"
        case .locked(let object, let reason): "\(object) \(reason)"
        case .refused(let text): text
        }
    }
}

func inStore<Value>(_ body: () async throws(ObjectStoreError) -> Value) async throws(ArchiveError) -> Value {
    do { return try await body() } catch { throw .store(error) }
}

func onLocalDisk<Value>(_ body: () async throws(StorageError) -> Value) async throws(ArchiveError) -> Value {
    do { return try await body() } catch { throw .storage(error) }
}

/// Returns nil if `body` meets damage.
func unlessDamaged<Value>(_ body: () async throws(ArchiveError) -> Value?) async throws(ArchiveError) -> Value? {
    do { return try await body() } catch {
        guard error.isDamage else { throw error }
        return nil
    }
}
