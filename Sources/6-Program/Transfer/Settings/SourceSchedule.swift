import RaftoralEngine
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A schedule as a server has described it.
package struct SourceSchedule {
    /// How long an import waits until the source shows a schedule as paused.
    static let pauseSecondsMax: UInt64 = 60
    private static let retiredNotes = "Moved by raftoral (finished). It continues in another cluster"

    package let id: String
    var description: Temporal.DescribeScheduleResponse

    var state: Temporal.ScheduleState { description.schedule?.state ?? .init() }
    var info: Temporal.ScheduleInfo { description.info ?? .init() }
    var isWaiting: Bool { state.isWaiting }

    /// It is the original of a schedule that has moved to another place.
    var hasMoved: Bool { state.paused && state.notes.hasPrefix("Moved by raftoral (") }

    func isCopy(of record: ImportRecord) -> Bool {
        isWaiting && info.createTime?.milliseconds ?? 0 >= record.beganMilliseconds
    }

    var waitingCopy: Temporal.Schedule {
        var (copy, state) = (description.schedule ?? .init(), state)
        (state.paused, state.notes) = (true, Temporal.ScheduleState.waitingNotes)
        copy.state = state
        return copy
    }

    var ownAttributes: Temporal.SearchAttributes { description.searchAttributes?.settable ?? .init() }

    // MARK: - Reading

    static func read(_ id: String, on server: any NamespaceClient) async throws -> Self? {
        let request = Temporal.DescribeScheduleRequest(namespace: server.namespace, scheduleID: id)
        return try await server.call(request, tolerating: [.notFound]).map { Self(id: id, description: $0) }
    }

    static func ids(on server: any NamespaceClient) async throws -> [String] {
        try await server.names(of: "schedules") { token in
            let page = try await server.call(
                Temporal.ListSchedulesRequest(namespace: server.namespace, nextPageToken: token))
            return (page.schedules.map(\.scheduleID), page.nextPageToken)
        }
    }

    static func all(on server: any NamespaceClient, _ context: TransferContext) async throws -> [Self] {
        var (all, byteCount): ([Self], Int) = ([], 0)
        try await context.each(ids(on: server), showing: "Reading schedules") { id in
            guard let schedule = try await read(id, on: server) else { return }
            all.append(schedule)
            byteCount += schedule.description.encoded().count
            guard byteCount > NamespaceSettings.scheduleByteCountMax else { return }
            throw TransferFailure(
                "the schedules have more than \(NamespaceSettings.scheduleByteCountMax) bytes: delete some")
        }
        return all.ordered { $0.id < $1.id }
    }

    func check(query: String, on target: any NamespaceClient) async throws -> CheckScheduleResponse {
        try await target.call(
            CheckScheduleRequest(
                namespace: target.namespace, scheduleID: id, description: description.encoded(), query: query))
    }

    // MARK: - The pause of a move

    /// How far an active schedule has come.
    struct Cursor {
        /// The nominal time up to which it has nothing left to do.
        var seconds: Int64
        /// The times after that which wait for a run to end.
        var waitingCount: Int64 = 0
        /// The waiting triggers and backfills, which the API does not show.
        var hiddenCount: Int64 = 0

        var text: String {
            waitingCount == 0 && hiddenCount == 0
                ? "\(seconds)" : "\(seconds), with \(waitingCount) + \(hiddenCount) waiting"
        }
    }

    /// The notes of the pause record that the schedule was active, and how far it had come. One call both pauses and records, so no
    /// crash separates the two.
    private static func mark(of mover: String) -> String { "Moved by raftoral (\(mover)) after Unix time " }

    /// Returns nil unless `mover` has paused it. `notes` are those from before the pause.
    func pause(by mover: String) -> (cursor: Cursor, notes: String)? {
        let mark = Self.mark(of: mover)
        guard state.paused, state.notes.hasPrefix(mark) else { return nil }
        let rest = state.notes.dropFirst(mark.count)
        let digits = rest.prefix { $0 != "." }
        guard var cursor = Cursor(text: digits) else { return nil }
        // It may have acted between the look and the pause. A backfill of future times does not count.
        let acted = info.recentActions.map { min($0.scheduleTime?.seconds ?? 0, $0.actualTime?.seconds ?? 0) }
        cursor.seconds = max(cursor.seconds, acted.max() ?? 0)
        return (cursor, String(rest.dropFirst(digits.count + 2)))
    }

    /// Returns the schedule once it is paused, or nil if it is gone.
    @discardableResult
    static func pause(_ id: String, by mover: String, on server: any NamespaceClient, _ context: TransferContext)
        async throws -> Self?
    {
        let clock = context.environment.clock
        let seconds = clock.wallMilliseconds / 1_000
        var found = try await read(id, on: server)
        guard let active = found, !active.state.paused else { return found }
        let cursor = try await active.cursor(at: seconds, on: server)
        // Temporal takes 1,000 bytes.
        let notes = mark(of: mover) + "\(cursor.text). " + shortened(active.state.notes, byteCountMax: 860)
        try await active.patch(.init(pause: notes), on: server, context)
        let deadline = clock.now + .seconds(pauseSecondsMax)
        while clock.now < deadline {
            found = try await read(id, on: server)
            if found?.state.paused != false { return found }
            await context.pause(.milliseconds(200))
        }
        throw TransferFailure("schedule '\(id)' does not pause on the source: check it there, and repeat the command")
    }

    /// Ends the pause if `mover` has begun it, and returns whether it has.
    @discardableResult
    static func resume(_ id: String, by mover: String, on server: any NamespaceClient, _ context: TransferContext)
        async throws -> Bool
    {
        guard let schedule = try await read(id, on: server), let notes = schedule.pause(by: mover)?.notes else {
            return false
        }
        try await schedule.patch(.init(unpause: notes.isEmpty ? "Resumed by raftoral" : notes), on: server, context)
        return true
    }

    /// The move is finished, so the next one with the same query neither takes nor resumes this schedule.
    func retire(on server: any NamespaceClient, _ context: TransferContext) async throws {
        guard hasMoved, try await Self.read(id, on: server)?.state.notes == state.notes else { return }
        try await patch(.init(pause: Self.retiredNotes), on: server, context)
    }

    /// Replaces the original by a retired schedule if actions still wait in it, because no call removes them. They would start
    /// when its held run is deleted, although the import has taken them over or has asked the operator to repeat them.
    func dropWaitingActions(on server: any NamespaceClient) async throws {
        guard let current = try await Self.read(id, on: server), current.hasMoved, current.state.notes == state.notes,
            current.info.bufferSize > 0, var retired = current.description.schedule
        else { return }
        retired.state?.notes = Self.retiredNotes
        try await server.call(
            Temporal.DeleteScheduleRequest(namespace: server.namespace, scheduleID: id), tolerating: [.notFound])
        try await server.call(
            Temporal.CreateScheduleRequest(
                namespace: server.namespace, scheduleID: id, schedule: retired, memo: current.description.memo,
                searchAttributes: current.ownAttributes), tolerating: [.alreadyExists])
    }

    private func patch(_ patch: Temporal.SchedulePatch, on server: any NamespaceClient, _ context: TransferContext)
        async throws
    {
        try await server.call(
            Temporal.PatchScheduleRequest(
                namespace: server.namespace, scheduleID: id, patch: patch,
                requestID: "\(context.environment.randomSeed)-\(context.environment.clock.now)"),
            tolerating: [.notFound])
    }

    /// Its next time tells that by the server's own clock.
    func cursor(at now: Int64, on server: any NamespaceClient) async throws -> Cursor {
        let jitter = description.schedule?.spec?.jitter ?? .init()
        let next = info.futureActionTimes.first.map { $0.seconds &- jitter.seconds &- 1 }
        let reached = max(min(next ?? now, now), info.createTime?.seconds ?? 0)
        guard info.bufferSize > 0, let last = info.recentActions.last else { return Cursor(seconds: reached) }
        // The API only counts the actions that wait for a run to end. They follow the last one, unless a backfill has made them.
        let count = try await timeCount(after: last.scheduleTime, upTo: reached, on: server)
        // The list ends after 1,000 times.
        let isBacklog = count <= info.bufferSize && count < 1_000
        let waitingCount =
            isBacklog ? count : min(1, try await timeCount(after: last.actualTime, upTo: reached, on: server))
        return Cursor(
            seconds: (isBacklog ? last.scheduleTime : last.actualTime)?.seconds ?? reached, waitingCount: waitingCount,
            hiddenCount: info.bufferSize - waitingCount)
    }

    private func timeCount(after start: Temporal.Timestamp?, upTo seconds: Int64, on server: any NamespaceClient)
        async throws -> Int64
    {
        guard start?.seconds ?? 0 < seconds else { return 0 }
        let request = Temporal.ListScheduleMatchingTimesRequest(
            namespace: server.namespace, scheduleID: id, startTime: start, endTime: .init(seconds: seconds))
        return Int64(try await server.call(request).startTime.count)
    }

    // MARK: - What a move cannot carry over

    /// Describes the waiting triggers and backfills. A pause does not stop them, and the API does not show their times.
    func waitingRisk(at now: Int64, on server: any NamespaceClient) async throws -> String? {
        guard info.bufferSize > 0, !info.runningWorkflows.isEmpty, !hasMoved else { return nil }
        // Under these policies, none of the schedule's own times waits.
        let hasNoBacklog = [.skip, .allowAll].contains(description.schedule?.policies?.overlapPolicy)
        // Only a backfill acts for a time before the schedule existed. An imported schedule has older actions, too.
        let created = info.createTime?.seconds ?? 0
        let isBackfilling = info.recentActions.suffix(1).contains {
            $0.scheduleTime?.seconds ?? 0 < created && $0.actualTime?.seconds ?? 0 >= created
        }
        let count =
            state.paused || hasNoBacklog || isBackfilling
            ? info.bufferSize : try await cursor(at: now, on: server).hiddenCount
        guard count > 0 else { return nil }
        return
            "schedule '\(id)' has \(count) waiting actions, such as triggers or backfills, "
            + "which its copy cannot take over: let them finish, or give --allow-waiting-actions"
    }

    func loss(at cursor: Cursor?) -> String? {
        guard let count = cursor?.hiddenCount, count > 0 else { return nil }
        return "schedule '\(id)' has \(count) waiting actions that its copy does not take over: "
            + "repeat the triggers and backfills that have no run on either side"
    }

    var catchUpSeconds: Int64? {
        let seconds = (description.schedule?.policies?.catchupWindow).milliseconds / 1_000
        return seconds > 0 ? seconds : nil
    }

    /// Describes the times that the copy skips because the pause has outlasted the catch-up window.
    func missed(since cursor: Cursor, at now: Int64, on server: any NamespaceClient) async throws -> String? {
        guard let window = catchUpSeconds, !state.limitedActions || state.remainingActions > 0 else { return nil }
        let count = try await timeCount(after: .init(seconds: cursor.seconds), upTo: now - window, on: server)
        guard count > cursor.waitingCount else { return nil }
        return
            "the pause was longer than the catch-up window of schedule '\(id)': backfill the times that have no action, "
            + "between the Unix times \(cursor.seconds) and \(now - window)"
    }
}

extension SourceSchedule.Cursor {
    fileprivate init?(text: Substring) {
        let numbers = text.split { !$0.isNumber }.compactMap { Int64($0) } + [0, 0]
        guard numbers.count > 2 else { return nil }
        self.init(seconds: numbers[0], waitingCount: numbers[1], hiddenCount: numbers[2])
    }
}

extension Temporal.SearchAttributes {
    /// Leaves out those that only a server sets.
    var settable: Self {
        let names = ["BuildIds", "BinaryChecksums", "TemporalSchedulePaused", "TemporalNamespaceDivision"]
        return .init(
            indexedFields: indexedFields.filter { !names.contains($0.key) && !$0.key.hasPrefix("TemporalWork") })
    }
}
