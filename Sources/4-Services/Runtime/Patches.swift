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

    /// Guards a step that some runs have made without a patch, as after a deploy that has added or removed it.
    ///
    /// ```swift
    /// if try context.patched("add-mail", step: "mail", id: order.id) {
    ///     try await context.step("mail", id: order.id) { key in try await mailer.send(order, key) }
    /// }
    /// ```
    ///
    /// As `patched(_:)`, but also true if the history has a step of this name and id that the code has not reached yet. Each call
    /// decides anew. It needs no `deprecatePatch(_:)`: remove the condition when no run on the old branch is left.
    ///
    /// - Parameters:
    ///   - name: of the patch.
    ///   - step: the name of a step that only the new branch has.
    ///   - id: the id of that step, if it has one.
    public func patched(_ name: String, step: String, id: (any CustomStringConvertible & Sendable)? = nil) throws
        -> Bool
    {
        guard isOnLoop || StepScope.isInside else { throw WorkflowMisuse.outsideOfRun }
        let call = Call.step(step, id: id?.description)
        return try enter(call).isPatched(name, guarding: call)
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

extension Patch {
    /// Nil unless the call is the marker of a patch.
    init?(_ call: Call) { self.init(call.kind, key: call.name) }

    fileprivate init?(_ kind: HistoryEventKind, key: String) {
        guard kind == .sideEffect else { return nil }
        isDeprecated = key.utf8.starts(with: Self.deprecatedPrefix.utf8)
        guard isDeprecated || key.utf8.starts(with: Self.prefix.utf8) else { return nil }
        let prefix = isDeprecated ? Self.deprecatedPrefix : Self.prefix
        id = String(decoding: key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
    }
}

extension HistoryEvent {
    /// Nil unless it is the marker of one.
    var patch: Patch? { Patch(kind, key: key) }
}

/// What one execution knows of patches.
struct Patches {
    fileprivate var answers: [UTF8Key: Bool] = [:]
    /// How often the code has asked for each patch with a step, by the patch, the step and its id.
    fileprivate var callCounts: [UTF8Key: Int] = [:]
    /// Those among them that have been false, so that no later step of the history is meant.
    fileprivate var declined: Set<UTF8Key> = []
}

extension RunExecution {
    fileprivate func isPatched(_ patch: Patch) throws -> Bool {
        let name = UTF8Key(patch.id)
        if let answer = patches.answers[name] { return answer }
        let isRecorded = calls.claimRecorded(patch)
        let isOld = !isRecorded && mayHavePassedHere
        patches.answers[name] = !isOld
        if isOld, let anchor = branches.current?.anchor { calls.gate?.calls.declinedPatch = (patch.id, anchor) }
        if isRecorded || isOld { return isRecorded }
        try recordMarker(of: patch)
        return true
    }

    /// Each call that is new records a marker of its own. Code may pass over these, because the step shows a rollback.
    fileprivate func isPatched(_ name: String, guarding step: Call) throws -> Bool {
        // Earlier code may have had this patch without a step.
        if patches.answers[UTF8Key(name)] == true || calls.claimRecorded(Patch(id: name, isDeprecated: false)) {
            patches.answers[UTF8Key(name)] = true
            return true
        }
        let subject = "\(name)/\(step.name)/\(calls.inUpdate(step).id)"
        let key = UTF8Key(subject)
        let number = patches.callCounts[key, default: 0] + 1
        patches.callCounts[key] = number
        let taken = Patch(id: "\(subject) #\(number)", isDeprecated: true)
        if calls.claimRecorded(taken) { return true }
        let declined = Patch(id: "\(taken.id) is false", isDeprecated: true)
        let wasDeclined = calls.claimRecorded(declined)
        if wasDeclined { patches.declined.insert(key) }
        if !patches.declined.contains(key), calls.firstUnreached(step) != nil { return true }
        guard wasDeclined || mayHavePassedHere else {
            try recordMarker(of: taken)
            return true
        }
        patches.answers[UTF8Key(name)] = false
        // Without an id, the run may yet record a step of this name, which must not change the answer in a later replay.
        if patches.declined.insert(key).inserted, !step.hasID, run.format.namesCalls { try recordMarker(of: declined) }
        return false
    }

    private func recordMarker(of patch: Patch) throws {
        let claim = calls.claimNew(marker: patch.key)
        try requireRoom(for: claim, .sideEffect)
        let marker = Command.Checkpoint(
            run: id, epoch: epoch, position: claim.position, kind: .sideEffect, key: claim.key, value: .null,
            call: claim.marks)
        if !isCheck { propose(marker: .checkpoint(marker), of: claim) }
    }
}
