import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

extension WorkflowContext {
    /// Lets changed code serve runs that began with the old code. Keep the old code in the `else`.
    ///
    /// ```swift
    /// if try context.patched("check-fraud") {
    ///     try await context.step("check") { try await fraud.check(order) }
    /// }
    /// ```
    ///
    /// False only if the history shows that the run has passed this place with the old code. No failure or restart changes that. A run
    /// gets the same answer whenever it asks for the same `id`.
    public func patched(_ id: String) throws -> Bool {
        try isPatched(Patch(id: id, isDeprecated: false))
    }

    /// Takes the place of `patched(_:)` once no run needs the old code. Remove this call when the runs that began before it have ended.
    public func deprecatePatch(_ id: String) throws {
        _ = try isPatched(Patch(id: id, isDeprecated: true))
    }

    // Synchronous: a suspension could change the order in which parallel tasks take their positions.
    private func isPatched(_ patch: Patch) throws -> Bool {
        guard isOnLoop || StepScope.isInside else { throw WorkflowMisuse.outsideOfRun }
        return try enter(Call(.sideEffect, patch.id)).isPatched(patch)
    }
}

/// A run that takes the new code records a marker: a side effect whose key names the patch.
struct Patch {
    fileprivate static let prefix = "raftoral/patch/"
    fileprivate static let deprecatedPrefix = "raftoral/deprecated-patch/"

    let id: String
    /// Code may pass over the marker without asking for it.
    let isDeprecated: Bool

    var key: String { (isDeprecated ? Self.deprecatedPrefix : Self.prefix) + id }
}

extension HistoryEvent {
    /// Nil unless it is the marker of one.
    var patch: Patch? {
        func patch(_ prefix: String, isDeprecated: Bool) -> Patch? {
            guard key.utf8.starts(with: prefix.utf8) else { return nil }
            return Patch(
                id: String(decoding: key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self), isDeprecated: isDeprecated)
        }
        guard kind == .sideEffect else { return nil }
        return patch(Patch.prefix, isDeprecated: false) ?? patch(Patch.deprecatedPrefix, isDeprecated: true)
    }
}

/// What one execution knows of patches.
struct Patches {
    fileprivate var answers: [UTF8Key: Bool] = [:]
}

extension RunExecution {
    fileprivate func isPatched(_ patch: Patch) throws -> Bool {
        let name = UTF8Key(patch.id)
        if let answer = patches.answers[name] { return answer }
        let isRecorded = calls.claimRecorded(patch)
        let isOld = !isRecorded && mayHavePassedHere
        patches.answers[name] = !isOld
        if isRecorded || isOld { return isRecorded }
        let claim = calls.claimNew(marker: patch.key)
        try requireRoom(for: claim, .sideEffect)
        let marker = Command.Checkpoint(
            run: id, epoch: epoch, position: claim.position, kind: .sideEffect, key: claim.key, value: .null,
            call: claim.marks)
        if !isCheck { propose(marker: .checkpoint(marker), of: claim) }
        return true
    }
}
