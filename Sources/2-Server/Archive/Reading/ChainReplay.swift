import RaftoralBase
import RaftoralRaft
import RaftoralStorage

/// Decides which images and entries of one chain an open store gets. Tests/Models/fence.pml checks the rules.
final class ChainReplay {
    /// A standby lists the log this often. In between it asks only for the next name.
    private static let logListInterval = Nanoseconds.seconds(10)
    /// A standby that finds so many new objects in a row lists the others, and fetches them at once.
    private static let guessedNameCountMax = 4

    let store: ReplayStore
    /// Of the log object that covers the store's index. Nil until that object has shown that the store belongs to the chain.
    private(set) var header: ObjectHeader?
    private(set) var milliseconds: Int64 = 0
    /// As `Replayer.undividedIndex`.
    var undividedIndex: LogIndex?

    private let chain: ArchiveChain
    private let environment: Environment
    private let report: (ReplayEvent) -> Void
    /// Those that the present call has failed to read.
    private var badImages: [(name: ImageName, error: ArchiveError)] = []
    private var program = Version.text
    /// When a list has last shown that the chain ends, and has no hole there.
    private var listedAt: Nanoseconds?

    init(
        _ chain: ArchiveChain, into store: ReplayStore, _ environment: Environment,
        report: @escaping (ReplayEvent) -> Void
    ) {
        (self.chain, self.store, self.environment, self.report) = (chain, store, environment, report)
    }

    private var index: LogIndex { store.head?.metadata.index ?? 0 }

    func advance(to target: ReplayTarget) async throws(ArchiveError) -> ReplayStop {
        if header != nil, target == .index(index) { return .target }
        badImages = []
        var name = try await resumption()
        while true {
            do throws(ArchiveError) {
                if let name, let stop = try await follow(from: name, to: target) { return stop }
            } catch {
                guard error.isDamage else { throw error }
                // A leader may write a lost last object again, with more entries, so the next attempt searches for its place.
                header = nil
                guard let later = try await begin(for: target, after: index) else {
                    throw badImages.first?.error ?? error
                }
                reached("a replay gets past damage by a later image")
                report(.damage(error.cause))
                name = later
                continue
            }
            if store.head != nil { report(.belowFloor) }
            name = try await begin(for: target)
            // Without an image, the oldest object is a gap that leads to a state, or shows why there is none.
            if name == nil { name = try await chain.floor() }
        }
    }

    /// The log object in which the store continues; nil if it needs an image.
    private func resumption() async throws(ArchiveError) -> LogIndex? {
        if let header { return header.last == index ? index + 1 : header.first }
        guard store.head != nil else { return nil }
        let floor = try await chain.floor()
        return floor > index ? nil : try await chain.lastName(from: floor, to: index) ?? floor
    }

    /// Takes the newest readable image between `known` and the target. Returns the log object to continue in, or nil if there is none.
    private func begin(for target: ReplayTarget, after known: LogIndex = 0) async throws(ArchiveError) -> LogIndex? {
        while let image = try await newestImage(for: target), image.name.index > known {
            do throws(ArchiveError) {
                guard let manifest = try await take(image.name) else { continue }
                // Only the bug `trustsAnyImage` offers an image that no log object covers.
                if image.logName > index { header = manifest }
                for bad in badImages { report(.damage(bad.error.cause)) }
                return image.logName
            } catch {
                guard error.isDamage else { throw error }
                badImages.append((image.name, error))
            }
        }
        return nil
    }

    private func newestImage(for target: ReplayTarget) async throws(ArchiveError) -> ChainedImage? {
        try await ArchiveImages(chain).newest { image in
            target.includes(image.point) && !badImages.contains { $0.name == image }
        }
    }

    /// Returns the manifest, or nil if the image was pruned meanwhile.
    private func take(_ image: ImageName) async throws(ArchiveError) -> ObjectHeader? {
        if let bad = badImages.first(where: { $0.name == image }) { throw bad.error }
        let download = ImageDownload(image: image, chain: chain, store: store, environment: environment, report: report)
        let manifest: ObjectHeader
        do throws(ArchiveError) { manifest = try await download.run() } catch {
            guard case .missing = error, try await chain.floor() > image.index else { throw error }
            return nil
        }
        header = nil
        try await onLocalDisk { () throws(StorageError) in try await store.adopt() }
        if chain.group != .firstWorkflows { await store.dropSources() }
        guard index == image.index else {
            throw .damaged(object: chain.describe(image), reason: "the image has the state at entry \(index)")
        }
        return manifest
    }

    // MARK: - The log

    /// Returns nil if the store has fallen below the floor.
    private func follow(from name: LogIndex, to target: ReplayTarget) async throws(ArchiveError) -> ReplayStop? {
        let stream = LogStream(
            chain, from: name, executor: environment.executor, byteCountMax: 2 * store.limits.state.cacheByteCount)
        defer { stream.close() }
        let listed = listedAt.take().flatMap { environment.clock.now < $0 + Self.logListInterval ? $0 : nil }
        if listed != nil, target == .end { stream.guessCount = Self.guessedNameCountMax }
        while header == nil || target != .index(index) {
            let step = try await stream.next()
            guard !store.isClosed else { throw .storage(.closed) }
            guard case .object(let object) = step else {
                if case .pruned = step { return nil }
                guard header != nil, stream.position == index + 1 else { throw chain.lack(of: stream.position) }
                listedAt = listed ?? environment.clock.now
                return .end
            }
            if let undividedIndex, object.header.last > undividedIndex, !object.header.branches.isEmpty { break }
            if object.header.kind == .gap, index < object.header.last {
                guard target.includes(object.header.end) else { return try stop(before: object.header, at: target) }
                guard try await cross(object.header, to: target) else { return nil }
            }
            guard store.head != nil, object.header.first <= index + 1 else { throw try await pruning(of: target) }
            // The object that covers the store's index is missing, and the stream names it.
            if object.header.kind != .seal, object.header.last < index { continue }
            try check(object)
            if object.header.kind == .seal { return .seal(object.header) }
            guard try await apply(object, upTo: target) else { break }
        }
        return .target
    }

    private func check(_ object: LogObject) throws(ArchiveError) {
        guard object.digest(at: index) != store.head?.digest else { return }
        throw .foreign(
            object: chain.describe(log: object.header.first),
            reason: "it does not continue the state that \(store.directory) has at entry \(index)")
    }

    /// Returns false if the target ends before the object does.
    private func apply(_ object: LogObject, upTo target: ReplayTarget) async throws(ArchiveError) -> Bool {
        let entries = object.entries.drop { $0.index <= index }.prefix { target.includes($0.point) }
        if !entries.isEmpty, object.header.program != program {
            program = object.header.program
            if program != Version.text { report(.otherProgram(program)) }
        }
        try await onLocalDisk { () throws(StorageError) in try await store.apply(entries) }
        guard index >= object.header.first else { return false }
        header = object.header
        guard index == object.header.last else {
            let before = max(milliseconds, store.machine.logMilliseconds)
            milliseconds = object.entries.prefix { $0.index <= index }.reduce(before) { max($0, $1.point.milliseconds) }
            return false
        }
        milliseconds = object.header.lastMilliseconds
        report(.applied(object.header))
        return true
    }

    // MARK: - Gaps

    /// Brings the store to the end of the gap. Returns false if the replay has to begin with a later image instead.
    private func cross(_ gap: ObjectHeader, to target: ReplayTarget) async throws(ArchiveError) -> Bool {
        if let image = gap.image {
            guard try await take(image) != nil else { return false }
        } else if let predecessor = gap.predecessor {
            // The folder of the predecessor may be deleted once its successor has an image.
            if let own = try await newestImage(for: target), own.name.index >= gap.last { return false }
            let earlier = ChainReplay(chain.chain(of: predecessor), into: store, environment, report: report)
            _ = try await earlier.advance(to: .index(gap.last - 1))
            guard index + 1 == gap.last else { throw earlier.chain.lack(of: index + 1) }
            try await onLocalDisk { () throws(StorageError) in try await store.succeed(by: gap.members) }
        } else if let source = gap.source {
            if let own = try await newestImage(for: target), own.name.index >= gap.last { return false }
            try await split(from: chain.chain(ofGroup: source), at: gap.last)
        }
        if gap.first > 1 { report(.gap(gap)) }
        return true
    }

    private func split(from source: ArchiveChain, at index: LogIndex) async throws(ArchiveError) {
        let other = try await onLocalDisk { () throws(StorageError) in try store.openSource(source.group) }
        let earlier = ChainReplay(source, into: other, environment, report: report)
        _ = try await earlier.advance(to: .index(index))
        guard earlier.index >= index else { throw source.lack(of: earlier.index + 1) }
        guard earlier.index == index, let split = other.machine.split, split.plan == chain.group else {
            throw .foreign(
                object: chain.describe(log: 1), reason: "group \(source.group) has no split at entry \(index)")
        }
        try await onLocalDisk { () throws(StorageError) in try await store.adoptSource(founders: split.founders) }
    }

    private func stop(before gap: ObjectHeader, at target: ReplayTarget) throws(ArchiveError) -> ReplayStop {
        guard header != nil, index + 1 == gap.first else { throw .tooEarly(target, before: gap.end, gap.predecessor) }
        guard target.isAt(gap.beforeGap) else { throw .inGap(target, gap) }
        return .target
    }

    private func pruning(of target: ReplayTarget) async throws(ArchiveError) -> ArchiveError {
        let floor = try await chain.floor()
        guard let oldest = try await ArchiveImages(chain).complete().first(where: { $0.index >= floor }),
            !target.includes(oldest.point)
        else { return chain.lackOfImage }
        return .tooEarly(target, before: oldest.point, nil)
    }
}
