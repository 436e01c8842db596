import RaftoralBase

/// Deletes what only a restore to an earlier time needs. It raises the floor first, so it may stop at any moment, and several may
/// run at once.
package struct Pruner {
    package struct Outcome: Sendable {
        /// The oldest image that stays. Nil: no image is old enough, and the floor has not moved.
        package var keptImage: ImageName?
        package var deletedCount = 0
    }

    /// The objects that pruning deletes at once.
    private static let deletionCountMax = 4

    private let chain: ArchiveChain
    private let shouldContinue: (_ deletedCount: Int) -> Bool

    /// - Parameter shouldContinue: hears of the progress.
    package init(_ chain: ArchiveChain, shouldContinue: @escaping (_ deletedCount: Int) -> Bool = { _ in true }) {
        (self.chain, self.shouldContinue) = (chain, shouldContinue)
    }

    /// Keeps the newest image that is not after `milliseconds`, and everything after it.
    /// - Parameter verification: reads all of that image first, and names a bad object. Without it, an image counts if all of its
    ///   parts are listed, and an older one stays if they are not.
    package func prune(before milliseconds: Int64, verification: Verification? = nil)
        async throws(ArchiveError) -> Outcome
    {
        let kept = try await newestWholeImage(until: milliseconds, verification)
        var outcome = Outcome(keptImage: kept?.name)
        let (names, store) = (chain.names, chain.store)
        if let kept, try await chain.floor() < kept.logName {
            _ = try await inStore { () throws(ObjectStoreError) in try await store.create(names.floor(kept.logName), [])
            }
        }
        let floor = try await chain.floor()
        // Manifests sort after their parts, and go first. Uploads that were abandoned go, too.
        let images = try await chain.allNames(in: names.imageFolder).reversed()
        try await delete(images.filter { names.image(in: $0).map { $0.index < floor } ?? false }, &outcome)
        var after: LogIndex = 0
        while floor > 1, shouldContinue(outcome.deletedCount) {
            let page = try await chain.logNames(after: after).prefix { $0 < floor }
            try await delete(page.map(names.log), &outcome)
            guard page.count == ArchiveChain.listedNameCountMax, let last = page.last else { break }
            after = last
        }
        // Old floors stay: a list of a folder that changes may miss both a new name and a deleted one.
        return outcome
    }

    private func newestWholeImage(until milliseconds: Int64, _ verification: Verification?) async throws(ArchiveError)
        -> ChainedImage?
    {
        let images = ArchiveImages(chain)
        for image in try await images.complete().reversed() where image.milliseconds <= milliseconds {
            guard let chained = try await images.locate(image) else { continue }
            if let verification {
                do throws(ArchiveError) { try await verification.check(image) } catch {
                    guard error.isDamage, try await images.lastHealing()?.name.index ?? 0 > image.index else {
                        throw error
                    }
                    continue
                }
            } else if try await images.manifestIfWhole(image) == nil {
                continue
            }
            return chained
        }
        return nil
    }

    private func delete(_ names: [String], _ outcome: inout Outcome) async throws(ArchiveError) {
        var rest = names[...]
        while !rest.isEmpty, shouldContinue(outcome.deletedCount) {
            let batch = rest.prefix(Self.deletionCountMax)
            let failure: ObjectStoreError? = await completed { completion in
                var (openCount, failure) = (batch.count, nil as ObjectStoreError?)
                for name in batch {
                    chain.store.delete(name) { result in
                        if case .failure(let error) = result { failure = error }
                        openCount -= 1
                        if openCount == 0 { completion(failure) }
                    }
                }
            }
            if let failure { throw .store(failure) }
            rest = rest.dropFirst(batch.count)
            outcome.deletedCount += batch.count
        }
    }
}
