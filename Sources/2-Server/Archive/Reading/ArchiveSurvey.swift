import RaftoralBase

/// What a chain can restore. It reads the last object, the gaps and the manifests, so it does not notice a bad object between them.
package struct ArchiveSurvey {
    /// Of the last object, which may be a seal.
    package let end: ObjectHeader
    /// Oldest first. A chain begins with a gap, unless that is pruned.
    package private(set) var gaps: [ObjectHeader] = []
    /// The images that count, oldest first.
    package private(set) var images: [ImageName] = []
    /// Known damage precedes this state.
    package private(set) var healed: ArchivePoint?
    private let chain: ArchiveChain

    package init(_ chain: ArchiveChain) async throws(ArchiveError) {
        guard let end = try await chain.end() else { throw chain.lack(of: 1) }
        (self.chain, self.end) = (chain, end)
        gaps = try await chain.gaps(upTo: end)
        let floor = try await chain.floor()
        gaps.removeAll { $0.first < floor }
        healed = try await ArchiveImages(chain).lastHealing()?.name.point
        // A replay cannot continue from an image within a gap.
        images = try await ArchiveImages(chain).complete().filter { [gaps] image in
            image.index >= floor && image.index <= end.last
                && !gaps.contains { $0.first <= image.index && image.index < $0.last }
        }
    }

    /// Every state within a range can be restored.
    package var ranges: [(first: ArchivePoint, last: ArchivePoint)] {
        guard let healed else { return spans }
        return spans.filter { $0.last.index >= healed.index }.map {
            ($0.first.index < healed.index ? healed : $0.first, $0.last)
        }
    }

    /// The states before known damage, of which some can be restored.
    package var damagedRange: (first: ArchivePoint, last: ArchivePoint)? {
        guard let healed, let first = spans.first?.first, first.index < healed.index else { return nil }
        return (first, healed)
    }

    private var spans: [(first: ArchivePoint, last: ArchivePoint)] {
        zip([nil] + gaps.map(Optional.some), gaps.map(\.beforeGap) + [end.end]).compactMap { gap, last in
            if let gap, gap.image.map(images.contains) ?? true { return (gap.end, last) }
            let image = images.first { $0.index >= gap?.last ?? 0 && $0.index <= last.index }
            return image.map { ($0.point, last) }
        }
    }

    /// Refuses a target that a replay would refuse only after all its work.
    package func check(_ target: ReplayTarget) throws(ArchiveError) {
        guard target != .end, let oldest = ranges.first?.first, target.includes(oldest) else { return }
        func isAfter(_ point: ArchivePoint) -> Bool { target.includes(point) && !target.isAt(point) }
        if let gap = gaps.first(where: { isAfter($0.beforeGap) && !target.includes($0.end) }) {
            throw .inGap(target, gap)
        }
        if isAfter(end.end) { throw .tooLate(target, after: end.end) }
    }
}

extension ArchiveChain {
    /// The gaps that are not pruned and whose names follow `known`, oldest first.
    func gaps(upTo end: ObjectHeader, after known: LogIndex = 0) async throws(ArchiveError) -> [ObjectHeader] {
        var (gaps, name) = ([ObjectHeader](), end.kind == .gap ? end.first : end.previousGap)
        while name > known, name >= knownFloor {
            let gap = try await unlessDamaged { [name] () throws(ArchiveError) in try await header(name) }
            guard try await floor() <= name else { break }
            guard let gap else { return [try await standIn(forGap: name)] + gaps }
            gaps.insert(gap, at: 0)
            name = gap.previousGap
        }
        return gaps
    }

    /// Nothing is known of the times before a lost gap, so this one covers all up to the next image.
    private func standIn(forGap name: LogIndex) async throws(ArchiveError) -> ObjectHeader {
        let images = ArchiveImages(self)
        for image in try await images.complete() where image.index > name {
            guard try await images.locate(image) != nil else { continue }
            var gap = ObjectHeader(.gap)
            (gap.first, gap.last, gap.lastMilliseconds, gap.image) = (name, image.index, image.milliseconds, image)
            return gap
        }
        _ = try await header(name)
        throw .missing(object: describe(log: name))
    }

    /// Without an id, this is the chain of the only cluster in the store that has no successor there.
    package static func choose(_ clusterID: String?, in store: any ObjectStore, keys: ArchiveKeys, work: any Work)
        async throws(ArchiveError) -> ArchiveChain
    {
        func chain(_ id: String) -> ArchiveChain { ArchiveChain(store, clusterID: id, keys: keys, work: work) }
        if let clusterID, ObjectNames.isClusterID(clusterID),
            try await chain(clusterID).hasBegun()
        {
            return chain(clusterID)
        }
        let ids = try await clusterIDs(in: store)
        guard let first = ids.first else {
            throw .refused("\(store.location) has no archive. Check --archive, or wait for the cluster's first image")
        }
        if let clusterID {
            throw .refused("\(store.location) has no cluster \(clusterID). It has \(ids.joined(separator: ", "))")
        }
        if ids.count == 1 { return chain(first) }
        var (newest, lines) = ([String](), "")
        for id in ids {
            guard let end = try await chain(id).end() else { continue }
            if end.kind != .seal || !ids.contains(end.members.clusterID) { newest.append(id) }
            lines += "\n  • --cluster \(id) \(end.kind == .seal ? "is sealed" : "ends") at \(end.end)"
        }
        guard newest.count == 1 else { throw .refused("\(store.location) has several clusters. Choose one:\(lines)") }
        return chain(newest[0])
    }
}
