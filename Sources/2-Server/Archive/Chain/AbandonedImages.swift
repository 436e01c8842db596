import RaftoralBase

/// Deletes the parts of images whose upload has ended without a manifest.
///
/// A former leader may still be uploading, and a manifest may arrive long after its request. So the writer and the sweeper race
/// for the image's *claim*, and only the winner continues. Tests/Models/images.pml checks that.
package struct AbandonedImages {
    package struct Outcome {
        package var deletedCount = 0
        /// The images after the newest complete one that still have parts.
        var leftCount = 0
        package var failure: ObjectStoreError?
    }

    private enum Claim: String { case complete, abandoned }

    private let chain: ArchiveChain

    package init(_ chain: ArchiveChain) { self.chain = chain }

    /// Returns whether the writer may create the manifest. Precondition: it has created all parts.
    func claimAsComplete(_ image: ImageName) async throws(ArchiveError) -> Bool {
        try await inStore { () throws(ObjectStoreError) in try await claim(image, as: .complete) }
    }

    /// Spares the newest upload, which the leader may be working on.
    package func sweepAllButNewest(progress: (_ deletedCount: Int) -> Void) async throws(ArchiveError) -> Outcome {
        await sweep(try await images().dropLast(), unclaimed: nil, progress)
    }

    /// - Parameters:
    ///   - index: later images stay, because they are those of a newer leader.
    ///   - unclaimed: the caller's own image, for which it never sends a claim. That one leaves no trace.
    func sweep(through index: LogIndex, unclaimed: ImageName?) async throws(ArchiveError) -> Outcome {
        await sweep(try await images().prefix { $0.name.index <= index }, unclaimed: unclaimed) { _ in }
    }

    private typealias Folder = (name: ImageName, objects: [String])

    private func images() async throws(ArchiveError) -> [Folder] {
        var folders: [Folder] = []
        for object in try await chain.allNames(in: chain.names.imageFolder) {
            guard let name = chain.names.image(in: object), object != chain.names.claim(of: name) else { continue }
            if folders.last?.name != name { folders.append((name, [])) }
            folders[folders.count - 1].objects.append(object)
        }
        return folders
    }

    private func sweep(_ folders: ArraySlice<Folder>, unclaimed: ImageName?, _ progress: (Int) -> Void) async -> Outcome
    {
        var outcome = Outcome()
        for (image, objects) in folders {
            let isComplete = objects.contains(chain.names.manifest(of: image))
            outcome.leftCount = isComplete ? 0 : outcome.leftCount + 1
            guard !isComplete, outcome.failure == nil else { continue }
            do throws(ObjectStoreError) {
                if image != unclaimed, try await !claim(image, as: .abandoned) { continue }
                for object in objects {
                    try await chain.store.delete(object)
                    outcome.deletedCount += 1
                    progress(outcome.deletedCount)
                }
                outcome.leftCount -= 1
            } catch {
                outcome.failure = error
            }
        }
        return outcome
    }

    /// An earlier attempt, whose answer was lost, may have made the same claim.
    private func claim(_ image: ImageName, as claim: Claim) async throws(ObjectStoreError) -> Bool {
        let (name, content) = (chain.names.claim(of: image), Array(claim.rawValue.utf8))
        if try await chain.store.create(name, content) { return true }
        return try await chain.store.get(name, byteCountMax: ObjectCodec.objectByteCountMax) == content
    }
}
