import RaftoralBase

/// The log of one group in an object store. Each object is named by the index after the one before it, and a name can be created
/// only once, so writers cannot fork the chain. Tests/Models/fence.pml checks the rules. Confined to the loop.
///
/// Each method makes one attempt, and can be repeated after a failure.
///
/// 1. Objects are created, and never replaced. Each link is named by the index after the link before it. A writer that
///    finds its name taken continues after that object.
/// 2. A writer never skips a name. If no voter has the next entries, the leader uploads an image, and then a gap that
///    ends at its index. The chain begins with a gap named 1. After a promotion this gap names the former cluster
///    instead of an image.
/// 3. A seal ends the chain. Its members are those of the new cluster.
/// 4. A link below the floor is void. Writers and readers check the floor after they have created or read a link.
/// 5. An image counts only when a link at or above the floor covers its index.
/// 6. Pruning first raises the floor to the link that covers the oldest image that stays. Then it deletes links and
///    images below the floor.
/// 7. A manifest needs the claim `complete`, which its writer creates after the last part. Deleting parts above the
///    floor needs the claim `abandoned`, unless their own writer does it and has sent no claim. So an image with a
///    manifest never loses a part.
package final class ArchiveChain {
    package enum Appended {
        /// This object is the chain's next link. Another writer, or an earlier attempt, may have created it.
        case link(ObjectHeader)
        /// The name is below the floor, so whatever it holds is void.
        case pruned(floor: LogIndex)
    }

    /// The names that one request lists, as for Amazon S3.
    package static let listedNameCountMax = 1_000
    /// A folder of the archive with more images or floors is refused.
    private static let collectedNameCountMax = 1_000_000

    package let store: any ObjectStore
    package let clusterID: String
    package let group: GroupID
    package let names: ObjectNames
    package let keys: ArchiveKeys
    package let codec: ObjectCodec
    package let work: any Work
    package let bugs: InjectedBugs
    /// For the simulator: hears each link that `append` or `end` has confirmed.
    package var didAccept: (ObjectHeader) -> Void = { _ in }
    /// The last listing of `floor/` had a new pause request. A request left by a failed promotion counts only once.
    var isAskedToPause = false
    /// The successor whose standby has left its mark beside the floors.
    private(set) var takenBy: String?
    private var pauses: Set<String>?
    private(set) var knownFloor: LogIndex = 1

    package init(
        _ store: any ObjectStore, clusterID: String, group: GroupID = .firstWorkflows, keys: ArchiveKeys,
        work: any Work, bugs: InjectedBugs = []
    ) {
        (self.store, self.clusterID, self.keys, self.work, self.bugs) = (store, clusterID, keys, work, bugs)
        (self.group, names) = (group, ObjectNames(clusterID: clusterID, group: group))
        codec = ObjectCodec(keys: keys, location: store.location)
    }

    /// The chain of this group of another cluster in the same store.
    package func chain(of clusterID: String) -> ArchiveChain {
        ArchiveChain(store, clusterID: clusterID, group: group, keys: keys, work: work, bugs: bugs)
    }

    package func chain(ofGroup other: GroupID) -> ArchiveChain {
        other == group
            ? self : ArchiveChain(store, clusterID: clusterID, group: other, keys: keys, work: work, bugs: bugs)
    }

    /// The groups of this cluster that have a log, in order. It reads no object, so a bad one hides no group.
    package func listedGroups() async throws(ArchiveError) -> [GroupID] {
        let prefix = clusterID + "/"
        var (found, after) = (Set([GroupID.firstWorkflows]), "")
        for _ in 0..<GroupChains.archivedGroupCountMax {
            guard let name = try await store.page(prefix, after: after, countMax: 1).first else {
                return found.ordered()
            }
            let folder = String(name.dropFirst(prefix.count).prefix { $0 != "/" })
            after = max(name, prefix + folder + "/~")
            guard let number = UInt64(folder), (1..<GroupID.spare.rawValue).contains(number) else { continue }
            if try await chain(ofGroup: GroupID(number)).hasBegun() { found.insert(GroupID(number)) }
        }
        throw .refused("\(codec.describe(prefix)) is full of files that Raftoral did not write: move them away")
    }

    /// The clusters that have a log in the store.
    package static func clusterIDs(in store: any ObjectStore) async throws(ArchiveError) -> [String] {
        var (found, after) = ([String](), "")
        for _ in 0..<listedNameCountMax {
            guard let name = try await store.page("", after: after, countMax: 1).first else { return found }
            let folder = String(name.prefix { $0 != "/" })
            // In a bytewise order, `~` follows every character of our names.
            after = folder == name ? name : max(name, folder + "/~")
            guard folder != name, ObjectNames.isClusterID(folder), found.last != folder else { continue }
            if try await store.hasLog(ObjectNames(clusterID: folder, group: .firstWorkflows)) { found.append(folder) }
        }
        throw .refused("\(store.location) has too many folders: name one with --cluster, or check the prefix")
    }

    // MARK: - Names

    package func hasBegun() async throws(ArchiveError) -> Bool { try await store.hasLog(names) }

    /// Log objects below the floor are void. Read it *after* the objects that it is to confirm.
    package func floor() async throws(ArchiveError) -> LogIndex {
        let listed = try await allNames(in: names.floorFolder, after: names.floor(knownFloor))
        let found = listed.filter { $0.hasPrefix(names.floorFolder + "pause-") }
        if let pauses, !pauses.isSuperset(of: found) { isAskedToPause = true }
        pauses = Set(found)
        let marks = listed.filter { $0.hasPrefix(names.takenPrefix) }.map { $0.dropFirst(names.takenPrefix.count) }
        takenBy =
            takenBy
            ?? marks.map { String($0[..<($0.lastIndex(of: "-") ?? $0.endIndex)]) }.first(where: ObjectNames.isClusterID)
        for name in listed {
            knownFloor = max(knownFloor, ObjectNames.index(in: name, under: names.floorFolder) ?? 1)
        }
        return knownFloor
    }

    /// Returns the floor if it makes the object of this name void. A pruned name can be created again, so every object needs
    /// this check after it was read or created. One check of the lowest name covers several reads.
    package func floor(above first: LogIndex) async throws(ArchiveError) -> LogIndex? {
        if bugs.contains(.ignoresFloor) { return nil }
        let floor = try await floor()
        return floor > first ? floor : nil
    }

    package func allNames(in folder: String, after: String = "") async throws(ArchiveError) -> [String] {
        var all: [String] = []
        while all.count < Self.collectedNameCountMax {
            let page = try await store.page(folder, after: all.last ?? after, countMax: Self.listedNameCountMax)
            all += page
            if page.count < Self.listedNameCountMax { return all }
        }
        throw .refused("\(codec.describe(folder)) has over \(Self.collectedNameCountMax) objects: delete old ones")
    }

    /// The names of log objects after `index`, in order. Fewer than `countMax` mean that there are no more. Files with other
    /// names are no part of the chain, and are left out.
    package func logNames(after index: LogIndex, countMax: Int = listedNameCountMax) async throws(ArchiveError)
        -> [LogIndex]
    {
        var (found, after) = ([LogIndex](), names.log(index))
        for _ in 0..<Self.listedNameCountMax {
            let wanted = countMax - found.count
            let page = try await store.page(names.logFolder, after: after, countMax: wanted)
            found += page.compactMap { ObjectNames.index(in: $0, under: names.logFolder) }.filter { $0 > index }
            guard page.count == wanted, found.count < countMax, let last = page.last else { return found }
            after = last
        }
        throw .refused(
            "\(codec.describe(names.logFolder)) is full of files that Raftoral did not write: move them away")
    }

    /// The highest name from `low` to `high`. A week has 600,000 names, and a store lists only forwards, so this bisects.
    package func lastName(from low: LogIndex, to high: LogIndex = LogIndex(ObjectHeader.numberEnd))
        async throws(ArchiveError) -> LogIndex?
    {
        var (best, high, after) = (nil as LogIndex?, high, max(low, 1) - 1 as LogIndex)
        while true {
            let page = try await logNames(after: after).prefix { $0 <= high }
            if let last = page.last {
                guard page.count == Self.listedNameCountMax else { return last }
                best = last
            } else {
                high = after
            }
            guard let found = best, found < high else { return best }
            after = found + min((high - found) / 2, found.rawValue)
        }
    }

    // MARK: - Objects

    /// Reads, authenticates and checks an object; nil if there is none. The caller checks the floor.
    package func read(_ first: LogIndex) async throws(ArchiveError) -> LogObject? {
        guard let bytes = try await get(names.log(first)) else { return nil }
        return try await decode(bytes, named: first)
    }

    func decode(_ bytes: [UInt8], named first: LogIndex) async throws(ArchiveError) -> LogObject {
        let name = names.log(first)
        let object = try await work.run { [codec] () throws(ArchiveError) -> LogObject in
            let (header, body) = try codec.decode(bytes, named: name)
            do throws(MalformedBytes) { return try LogObject(header, body: body) } catch {
                throw .damaged(object: codec.describe(name), reason: error.description)
            }
        }
        try check(object.header, isNamed: first)
        return object
    }

    /// As `read`, but it needs no key and authenticates nothing. So a leader continues a chain while keys change.
    package func header(_ first: LogIndex) async throws(ArchiveError) -> ObjectHeader? {
        guard let header = try await header(named: names.log(first)) else { return nil }
        try check(header, isNamed: first)
        return header
    }

    /// The header of the chain's last object, confirmed by the floor; nil for a chain that has not begun.
    /// - Parameter hint: a name shortly before the end saves requests.
    package func end(near hint: LogIndex = 0) async throws(ArchiveError) -> ObjectHeader? {
        var floor = hint > knownFloor ? knownFloor : try await floor()
        while true {
            var name = hint > floor ? try await lastName(from: hint) : nil
            if name == nil { name = try await lastName(from: floor) }
            let found = try await header(name ?? floor)
            guard let raised = try await self.floor(above: name ?? floor) else {
                if let found { didAccept(found) }
                if found != nil || name == nil && floor == 1 { return found }
                throw .missing(object: codec.describe(names.log(name ?? floor)))
            }
            reached("the archive's floor rises during a search for its end")
            floor = raised
        }
    }

    /// As `end`, for a chain that should have this entry.
    func end(reaching index: LogIndex) async throws(ArchiveError) -> ObjectHeader? {
        try await end(near: LogIndex(index.rawValue - min(index.rawValue, UInt64(LogObject.logObjectEntryCountMax))))
    }

    /// Creates the object unless its name is taken, and tells what the chain has there.
    package func append(_ object: LogObject) async throws(ArchiveError) -> Appended {
        let (first, name) = (object.header.first, names.log(object.header.first))
        let found = try await create(name, object.header, { object.body }) ? object.header : try await header(first)
        if let floor = try await floor(above: first) { return .pruned(floor: floor) }
        guard let found else { throw .missing(object: codec.describe(name)) }
        didAccept(found)
        return .link(found)
    }

    private func check(_ header: ObjectHeader, isNamed first: LogIndex) throws(ArchiveError) {
        let isLink = header.kind == .entries || header.kind == .gap || header.kind == .seal
        guard header.first != first || !isLink || header.source ?? 0 >= group else { return }
        throw .damaged(object: codec.describe(names.log(first)), reason: "its header does not match its name")
    }

    func get(_ name: String, byteCountMax: Int = ObjectCodec.objectByteCountMax) async throws(ArchiveError) -> [UInt8]?
    {
        try await inStore { () throws(ObjectStoreError) in
            try await store.get(name, byteCountMax: byteCountMax)
        }
    }

    func header(named name: String) async throws(ArchiveError) -> ObjectHeader? {
        guard let bytes = try await get(name) else { return nil }
        return try await work.run { [codec] () throws(ArchiveError) in try codec.header(of: bytes, named: name) }
    }

    /// Returns false if the name is taken. `body` runs on a worker thread.
    func create(_ name: String, _ header: ObjectHeader, _ body: @escaping @Sendable () -> [UInt8])
        async throws(ArchiveError) -> Bool
    {
        let bytes = try await work.run { [codec] () throws(ArchiveError) in try codec.encode(header, body(), as: name) }
        return try await inStore { () throws(ObjectStoreError) in try await store.create(name, bytes) }
    }
}

extension ObjectStore {
    /// A list of a pruned log from its start may have to pass a week's delete markers, so a floor answers first.
    fileprivate func hasLog(_ names: ObjectNames) async throws(ArchiveError) -> Bool {
        if try await !page(names.floorFolder, after: "", countMax: 1).isEmpty { return true }
        return try await !page(names.logFolder, after: "", countMax: 1).isEmpty
    }

    fileprivate func page(_ folder: String, after: String, countMax: Int) async throws(ArchiveError) -> [String] {
        try await inStore { () throws(ObjectStoreError) in try await list(folder, after: after, countMax: countMax) }
    }
}
