import FoundationEssentials
import RaftoralBase

/// Finds where a value and its decoded copy differ. The types of Swift and Foundation decide by `==`. Others are also compared by their
/// stored properties, because their `==` may compare only ids.
package struct ValueDifference {
    private static let libraryModules: Set<Substring> = [
        "Swift", "Foundation", "FoundationEssentials", "FoundationInternationalization",
    ]
    private static let lock = Lock()
    // Guarded by the lock. It has an entry for each type of the program that was compared.
    nonisolated(unsafe) private static var isOfLibrary: [ObjectIdentifier: Bool] = [:]

    private let trustsEquality: Bool
    /// Objects whose comparison has begun, so that a cycle ends.
    private var visited: Set<[ObjectIdentifier]> = []

    /// Nil: they are equal. The path has no data, so it may stand in a log.
    /// - Parameter trustsEquality: any type that is `Equatable` decides by itself.
    package static func path(_ value: Any, _ copy: Any, trustsEquality: Bool = false) -> String? {
        var difference = Self(trustsEquality: trustsEquality)
        return difference.find(value, copy)
    }

    private init(trustsEquality: Bool) { self.trustsEquality = trustsEquality }

    /// Whether `==` sees all that the type has. For a generic type, that depends on its arguments, too.
    private func trustsEquality(of type: Any.Type) -> Bool {
        if trustsEquality || type == Int.self || type == String.self || type == Bool.self { return true }
        if let known = Self.lock.withLock({ Self.isOfLibrary[ObjectIdentifier(type)] }) { return known }
        let names = String(reflecting: type).split { "<>, ".contains($0) }
        let answer = names.allSatisfy { Self.libraryModules.contains($0.prefix { $0 != "." }) }
        Self.lock.withLock { Self.isOfLibrary[ObjectIdentifier(type)] = answer }
        return answer
    }

    private mutating func find(_ value: Any, _ copy: Any) -> String? {
        let type = type(of: value)
        guard type == Swift.type(of: copy) else { return "" }
        // The type is asked, because a cast of the value would look through its optionals.
        let isEqual = (type as? any Equatable.Type)?.areEqual(value, copy)
        if isEqual == true, trustsEquality(of: type) { return nil }
        // JSON has a relative URL in its absolute form.
        if type == URL.self { return (value as? URL)?.absoluteString == (copy as? URL)?.absoluteString ? nil : "" }
        let (one, other) = (Mirror(reflecting: value), Mirror(reflecting: copy))
        switch one.displayStyle {
        case .class:
            // `==` of a class may compare identities.
            let pair = [ObjectIdentifier(value as AnyObject), ObjectIdentifier(copy as AnyObject)]
            return visited.insert(pair).inserted ? findInChildren(one, other) : nil
        case .collection, .optional: return findInChildren(one, other)
        case .set:
            guard isEqual == true else { return "" }
            guard let members = value as? Set<AnyHashable>, let copies = copy as? Set<AnyHashable> else { return nil }
            return members.compactMap { member in
                copies.firstIndex(of: member).flatMap { find(member.base, copies[$0].base) }
            }.min().map { "[…]\($0)" }
        case .dictionary:
            guard let entries = value as? [AnyHashable: Any], let copies = copy as? [AnyHashable: Any] else { break }
            guard entries.count == copies.count else { return "" }
            return entries.compactMap { key, entry in copies[key].map { find(entry, $0) } ?? "" }.min().map {
                "[…]\($0)"
            }
        case .enum where one.children.isEmpty: return isEqual ?? ("\(value)" == "\(copy)") ? nil : ""
        default: break
        }
        return findInChildren(one, other) ?? (isEqual == false ? "" : nil)
    }

    private mutating func findInChildren(_ one: Mirror, _ other: Mirror) -> String? {
        guard one.children.count == other.children.count else { return "" }
        for (index, (child, copy)) in zip(one.children, other.children).enumerated() {
            guard child.label == copy.label else { return "" }
            // A lazy property is computed again.
            guard child.label?.hasPrefix("$__lazy_storage_$_") != true, let path = find(child.value, copy.value) else {
                continue
            }
            if one.displayStyle == .optional { return path }
            return (child.label.map { $0.hasPrefix(".") ? $0 : ".\($0)" } ?? "[\(index)]") + path
        }
        guard let base = one.superclassMirror, let otherBase = other.superclassMirror else { return nil }
        return findInChildren(base, otherBase)
    }
}

extension Equatable {
    fileprivate static func areEqual(_ one: Any, _ other: Any) -> Bool {
        guard let one = one as? Self, let other = other as? Self else { return false }
        return one == other
    }
}
