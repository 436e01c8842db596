import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A schedule as a server has described it.
package struct SourceSchedule {
    /// A copy has these notes until it takes over from its original.
    private static let waitingNotes = "Paused by raftoral import: the original may still be active"
    /// How long an import waits until the source shows a schedule as paused.
    static let pauseSecondsMax: UInt64 = 60

    package let id: String
    var description: Temporal.DescribeScheduleResponse

    var state: Temporal.ScheduleState { description.schedule?.state ?? .init() }
    var info: Temporal.ScheduleInfo { description.info ?? .init() }
    var isWaiting: Bool { state.paused && state.notes == Self.waitingNotes }

    var waitingCopy: Temporal.Schedule {
        var (copy, state) = (description.schedule ?? .init(), state)
        (state.paused, state.notes) = (true, Self.waitingNotes)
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

    /// The notes of the pause record that the schedule was active, and how far it had come. One call both pauses and records, so no
    /// crash separates the two.
    private static func mark(of mover: String) -> String { "Moved by raftoral (\(mover)) after Unix time " }

    /// Returns nil unless `mover` has paused it. `notes` are those from before the pause.
    func pause(by mover: String) -> (cursorSeconds: Int64, notes: String)? {
        let mark = Self.mark(of: mover)
        guard state.paused, state.notes.hasPrefix(mark) else { return nil }
        let rest = state.notes.dropFirst(mark.count)
        let digits = rest.prefix { $0 != "." }
        guard let seconds = Int64(digits) else { return nil }
        // It may have acted between the look and the pause. A backfill of future times does not count.
        let acted = info.recentActions.map { min($0.scheduleTime?.seconds ?? 0, $0.actualTime?.seconds ?? 0) }
        return (max(seconds, acted.max() ?? 0), String(rest.dropFirst(digits.count + 2)))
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
        let cursor = try await active.cursor(at: seconds, on: server, context)
        // Temporal takes 1,000 bytes.
        let notes = mark(of: mover) + "\(cursor). " + shortened(active.state.notes, byteCountMax: 880)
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

    private func patch(_ patch: Temporal.SchedulePatch, on server: any NamespaceClient, _ context: TransferContext)
        async throws
    {
        try await server.call(
            Temporal.PatchScheduleRequest(
                namespace: server.namespace, scheduleID: id, patch: patch,
                requestID: "\(context.environment.randomSeed)-\(context.environment.clock.now)"),
            tolerating: [.notFound])
    }

    /// The nominal time up to which the active schedule has nothing left to do. Its next time tells that by the server's own clock.
    private func cursor(at now: Int64, on server: any NamespaceClient, _ context: TransferContext) async throws -> Int64
    {
        let jitter = description.schedule?.spec?.jitter ?? .init()
        let next = info.futureActionTimes.first.map { $0.seconds &- jitter.seconds &- 1 }
        let reached = max(min(next ?? now, now), info.createTime?.seconds ?? 0)
        guard info.bufferSize > 0, let last = info.recentActions.last else { return reached }
        // The API only counts the actions that wait for a run to end. They follow the last one, unless a backfill has made them.
        let request = Temporal.ListScheduleMatchingTimesRequest(
            namespace: server.namespace, scheduleID: id, startTime: last.scheduleTime, endTime: .init(seconds: reached))
        let count = try await server.call(request).startTime.count
        // The list ends after 1,000 times.
        let isBacklog = count <= info.bufferSize && count < 1_000
        if count == 0 || !isBacklog && info.bufferSize > 1 {
            context.reporter.warn(
                "schedule '\(id)' has \(info.bufferSize) waiting actions: repeat its triggers and backfills after the move"
            )
        }
        if isBacklog { return last.scheduleTime?.seconds ?? reached }
        return last.actualTime?.seconds ?? reached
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
