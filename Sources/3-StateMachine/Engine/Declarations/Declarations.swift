import RaftoralBase
import RaftoralEngineMessages

// Who decides each limit, rate and schedule: the code of an app, or an operator. The home's record of the namespace has the list.
extension Declaration {
    /// The names and values of the limits, rates and schedules that the apps of one namespace declare.
    static let byteCountMax = 512 << 10
    /// Schedules of one namespace that deploys have removed while they were paused, and whose pauses it remembers. With a further
    /// one, it forgets the oldest.
    static let removedPauseCountMax = 2_000

    package static func name(ofSchedule id: String) -> String { "schedule/\(id)" }

    package static func name(_ kind: QueueKind, _ queue: String, isRate: Bool, isPerKey: Bool) -> String {
        "\(kind == .admission ? "function" : "queue")/\(queue)/\(isRate ? "rate" : "limit")\(isPerKey ? "-per-key" : "")"
    }

    fileprivate var byteCount: Int { 16 + name.utf8.count + app.utf8.count + value.utf8.count }
}

extension Namespace {
    package func declaration(_ name: String) -> Declaration? {
        guard case (let place, true) = place(ofDeclaration: name) else { return nil }
        return record.declarations[place]
    }

    fileprivate func place(ofDeclaration name: String) -> (Int, isFound: Bool) {
        let all = record.declarations
        let place = all.partitioningIndex { UTF8Key($0.name) >= UTF8Key(name) }
        return (place, place < all.count && all[place].name.isExactly(name))
    }
}

extension ExecutionMachine {
    /// Notes that a caller has changed the value by hand. An app that declares it, now or later, leaves it alone.
    /// - Parameter isKeptWithoutApp: the note also stays if no app has declared the name.
    package func noteOverride(of name: String, isKeptWithoutApp: Bool, at index: LogIndex) {
        guard rules.notesOverrides else { return }
        var declaration = scope.declaration(name) ?? Declaration(name: name)
        declaration.isOverridden = true
        keep(declaration, isForgotten: declaration.app.isEmpty && !isKeptWithoutApp, at: index)
    }

    fileprivate func keep(_ declaration: Declaration, isForgotten: Bool, at index: LogIndex) {
        let (place, isFound) = scope.place(ofDeclaration: declaration.name)
        guard isFound || !isForgotten else { return }
        if isFound { scope.record.declarations.remove(at: place) }
        if !isForgotten {
            scope.record.declarations.insert(declaration, at: place)
            scope.record.declarations[place].revision = index.rawValue
        }
        namespaces.changed.insert(scope.number)
    }
}

extension ExecutionMachine {
    /// What a declaration keeps of the pause of a schedule that is about to be removed. Empty: it has none.
    fileprivate func keptPauseNotes(ofSchedule id: String) -> String {
        guard rules.remembersPauses, let notes = scheduler?.pauseNotes(ofSchedule: id, in: scope.number) else {
            return ""
        }
        return notes.isEmpty ? "paused" : notes.shortened(to: 200)
    }

    fileprivate func forgetExcessPause(at index: LogIndex) {
        let paused = scope.record.declarations.filter { !$0.pauseNotes.isEmpty }
        guard paused.count > Declaration.removedPauseCountMax,
            var oldest = paused.min(by: { $0.revision < $1.revision })
        else { return }
        oldest.pauseNotes = ""
        keep(oldest, isForgotten: oldest.app.isEmpty, at: index)
    }
}

extension ExecutionCommand.ConfigureQueue {
    /// The limits and rates that the command sets or removes.
    var declarations: [(name: String, isSet: Bool)] {
        let changes: [(isRate: Bool, isPerKey: Bool, isSet: Bool?)] = [
            (false, false, request.updateQueueConcurrencyLimit.map { $0.concurrencyLimit != nil }),
            (false, true, keyLimit.map { $0.concurrencyLimit != nil }),
            (true, false, request.updateQueueRateLimit.map { $0.rateLimit != nil }),
            (true, true, request.updateFairnessKeyRateLimitDefault.map { $0.rateLimit != nil }),
        ]
        return changes.compactMap { one in
            one.isSet.map {
                (Declaration.name(kind, request.taskQueue, isRate: one.isRate, isPerKey: one.isPerKey), $0)
            }
        }
    }
}

extension ExecutionCommand.ChangeDeclaration: RunlessCommand {
    static var requiredLevel: UInt32 { Version.contractLevel }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let old = engine.scope.declaration(declaration.name)
        guard engine.scope.isHome, declaration.revision == old?.revision ?? 0 else { throw .outdated }
        if old?.app.isEmpty != false, !declaration.app.isEmpty {
            let all = engine.scope.record.declarations
            let byteCount = all.reduce(declaration.byteCount) { $0 + ($1.app.isEmpty ? 0 : $1.byteCount) }
            guard byteCount <= Declaration.byteCountMax else {
                throw .precondition(
                    "'\(declaration.name)' cannot be declared: the declarations of a namespace may have "
                        + "\(Declaration.byteCountMax) bytes. Remove some from the code, or use another namespace")
            }
        }
        var kept = declaration
        kept.pauseNotes = deletion.map { engine.keptPauseNotes(ofSchedule: $0.scheduleID) } ?? ""
        if let configure {
            _ = try configure.apply(in: engine, &change)
        } else if var create {
            if let notes = old?.pauseNotes, !notes.isEmpty {
                create.state.paused = true
                create.state.notes = notes
            }
            _ = try create.apply(in: engine, &change)
        } else if let update {
            _ = try update.apply(in: engine, &change)
        } else if let deletion {
            _ = try deletion.apply(in: engine, &change)
        }
        // This also replaces the override that the inner command has noted.
        engine.keep(kept, isForgotten: kept.app.isEmpty && kept.pauseNotes.isEmpty, at: change.index)
        if !kept.pauseNotes.isEmpty { engine.forgetExcessPause(at: change.index) }
        return .done
    }
}
