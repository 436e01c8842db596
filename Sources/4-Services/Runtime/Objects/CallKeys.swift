import FoundationEssentials
import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTransport

/// What a runtime needs from its host to use objects.
package struct ObjectAccess {
    /// After this, a read is tried again.
    package static let readTimeout = Nanoseconds.milliseconds(10_000)

    /// Reads the stored state of an object in the namespace of a run. Nil: the key has none.
    let read: (RunID, ObjectID) async throws -> Payload?
    fileprivate let saltKey: [UInt8]

    /// For a runtime that only replays.
    init() {
        read = { _, _ in throw UnreadState("this runtime reads no objects") }
        saltKey = [0]
    }

    package init(_ environment: Environment, read: @escaping (RunID, ObjectID) async throws -> Payload?) {
        self.read = read
        saltKey = (0..<4).flatMap { _ in
            withUnsafeBytes(of: environment.secretWord?() ?? environment.randomSeed, Array.init)
        }
    }
}

/// What an execution keeps for the objects that it calls, and for the one that it holds.
struct ObjectWork {
    /// How often each name has got keys.
    fileprivate var counts: [UTF8Key: Int] = [:]
    fileprivate var salt: String?
    /// The calls with chosen ids, by their workflow ids.
    var chosen: [UTF8Key: (digest: String, isCompensation: Bool)] = [:]
    /// The argument of this call, if it has come from the store.
    var loadedArgument: Payload?
    /// The JSON of the state when the method last cleared it.
    var clearedState: Payload?
    /// What the end of the call stores.
    var newState: Payload?
}

// A run that starts again with the same keys derives the same ids, and so joins its calls. Histories depend on these formulas.
extension RunExecution {
    /// The id of the object that this run is a call of.
    var ownObject: String? { run.objects.hasKey ? ObjectID.text(ofCall: run.workflowID) : nil }

    /// The objects whose keys this run holds, or an ancestor that waits for it.
    var heldObjects: [String] {
        let json = run.objects.held
        let inherited = json.isEmpty ? nil : try? JSON.decode([String].self, Payload(data: Array(json.utf8)))
        return (inherited ?? []) + [ownObject].compactMap { $0 }
    }

    /// A UUID for the next child, call or run of this name.
    func nextKeys(for name: String) -> String {
        let bytes = Digest.sha256(Array("\(run.objects.base)\n\(nextOccurrence(of: name))\n\(name)".utf8))
        return bytes.withUnsafeBytes { UUID(uuid: $0.loadUnaligned(as: uuid_t.self)) }.uuidString.lowercased()
    }

    /// From 1.
    func nextOccurrence(of name: String) -> Int {
        objects.counts[UTF8Key(name), default: 0] += 1
        return objects.counts[UTF8Key(name), default: 0]
    }

    /// The header of a child or of the next run.
    func header(keys: String, isAwaited: Bool) -> [UInt8] {
        let header = [UInt8]().setting(header: SDKName.keysHeader, to: keys)
        guard isAwaited, case let held = heldObjects, !held.isEmpty else { return header }
        return header.setting(header: SDKName.heldHeader, json: try? JSON.encode(held).data)
    }

    /// Whoever knows it can test guesses of a call's arguments against its id. So with a codec it is a secret, which passes the codec.
    func callSalt() throws -> String {
        if let salt = objects.salt { return salt }
        var salt = ""
        if let stored = run.objects.salt {
            do { salt = try JSON.decode(String.self, try plain(stored, isTaken: true)) } catch {
                throw stall(
                    Stall(cause: .codec, rest: " cannot decode the salt of the run's calls: \(describe(error))"))
            }
        } else if codec != nil {
            // A call of an earlier execution in this epoch may still arrive, so that must have had the same salt.
            salt = Data(Digest.hmacSHA256(Array(run.objects.base.utf8), key: runtime.objects.saltKey))
                .base64EncodedString()
        }
        objects.salt = salt
        return salt
    }
}

extension CallRequest {
    /// Tells this call from others. Neither a new optional that is nil nor the order of a `Set` changes it.
    /// - Parameter arguments: those of this call.
    func digest(of arguments: [Payload], salt: String) -> String {
        var bytes = Array("\(salt)\n\(method.utf8.count)\n\(method)".utf8)
        let givenCount = arguments.lastIndex { $0 != .null }.map { $0 + 1 } ?? 0
        for (value, argument) in zip(values, arguments.prefix(givenCount)) {
            let isUnordered = argument.data.contains(UInt8(ascii: "[")) && Self.hasUnorderedPart(value)
            bytes += isUnordered ? Self.digest(byParts: value, within: []) : Digest.sha256(argument.data)
        }
        return Data(Digest.sha256(bytes).prefix(12)).base64EncodedString()
    }

    /// Only the order of sets and dictionaries is left out. JSON cannot tell those from arrays, so this follows the stored properties.
    /// - Parameter outer: the objects that contain the value, so that a cycle ends.
    private static func digest(byParts value: Any, within outer: Set<ObjectIdentifier>) -> [UInt8] {
        if !hasUnorderedPart(value), let json = try? JSON.encode(value, datesAsText: true) {
            return Digest.sha256(json.data)
        }
        let mirror = Mirror(reflecting: value)
        let style = mirror.displayStyle
        var outer = outer
        if style == .class, !outer.insert(ObjectIdentifier(value as AnyObject)).inserted { return [] }
        let parts = mirror.storedParts
        if style == .optional, let wrapped = parts.first { return digest(byParts: wrapped.value, within: outer) }
        if style != .class, parts.isEmpty { return Digest.sha256(Array("\(value)".utf8)) }
        let digests = parts.compactMap { label, part -> [UInt8]? in
            let own = Mirror(reflecting: part)
            if label != nil, style != .enum, own.displayStyle == .optional, own.children.isEmpty { return nil }
            return Digest.sha256(digest(byParts: part, within: outer) + (label ?? "").utf8)
        }
        let ordered = style == .collection ? digests : digests.ordered { $0.lexicographicallyPrecedes($1) }
        return Digest.sha256(ordered.flatMap { $0 })
    }

    /// JSON has a `Set` as an array in the order of chance, and so it has most dictionaries whose keys are no strings.
    private static func hasUnorderedPart(_ value: Any) -> Bool {
        var visited: Set<ObjectIdentifier> = []
        func search(_ value: Any) -> Bool {
            if value is String || value is Int || value is Data || value is [String] || value is [Int] { return false }
            let mirror = Mirror(reflecting: value)
            switch mirror.displayStyle {
            case .set where mirror.children.count > 1: return true
            case .dictionary where mirror.children.count > 1 && !(value is [String: Any]): return true
            case .class where !visited.insert(ObjectIdentifier(value as AnyObject)).inserted: return false
            default: return mirror.storedParts.contains { search($0.value) }
            }
        }
        return search(value)
    }
}

extension Mirror {
    /// Also the inherited ones. A lazy property is no part of a value.
    fileprivate var storedParts: [Child] {
        sequence(first: self, next: \.superclassMirror).flatMap(\.children).filter {
            $0.label?.hasPrefix("$__lazy_storage_$_") != true
        }
    }
}
