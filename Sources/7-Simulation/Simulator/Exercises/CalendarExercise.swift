import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Draws specifications of times in a distant year, writes each in one of the API's forms, and backfills a part of the last one.
struct CalendarExercise {
    let client: Exercise

    /// The zone database of the simulated machines.
    @Sendable static func zoneFile(_ path: String, _ byteCountMax: Int) -> [UInt8]? {
        guard let zone = CalendarModel.Zone(rawValue: path), zone != .utc else { return nil }
        // RFC 8536: the header counts one type of time and 4 bytes of its name. Version 2 repeats the block.
        let header = Array("TZif2".utf8) + [UInt8](repeating: 0, count: 31) + [0, 0, 0, 1, 0, 0, 0, 4]
        let type: [UInt8] = zone == .east ? [0, 0, 0x4D, 0x58, 0, 0] : [0, 0, 0x0E, 0x10, 0, 0]
        let block = header + type + Array("SIM\0".utf8)
        return block + block + Array((zone == .east ? "\nSIM-5:30\n" : "\nSIM-1SUM,M3.5.0,M10.5.0/3\n").utf8)
    }

    func play() async throws {
        var pauses: [String: Bool] = [:]
        for number in 0..<5 {
            let id = "\(client.name)-\(number)"
            let model = draw()
            let times = model.times.map(Int64.init)
            var schedule = client.schedule(spec(of: model))
            schedule.state = .init(
                paused: client.pick(true, false), limitedActions: true, remainingActions: client.pick(1, 3, 5))
            pauses[id] = schedule.state?.paused
            try await client.createSchedule(schedule, id: id)
            let request = Temporal.ListScheduleMatchingTimesRequest(
                namespace: client.namespace, scheduleID: id, startTime: .init(seconds: Int64(CalendarModel.newYear)),
                endTime: .init(seconds: Int64(model.bounds.upperBound + 40 * CalendarModel.daySeconds)))
            try client.expect("the times of \(model)", await client.send(request).startTime.map(\.seconds), is: times)
            if number == 4 { try await backfill(Array(times.dropFirst().prefix(client.pick(1, 3))), of: id) }
            try client.expect(
                "the next actions", await client.describeSchedule(id).info?.futureActionTimes.map(\.seconds),
                is: Array(times.prefix(Int(schedule.state?.remainingActions ?? 0))))
        }
        try await checkList(pauses)
        for id in pauses.keys.sorted() { try await client.deleteSchedule(id) }
        if client.doubtCount == 0 { try await checkList([:]) }
        try await checkJitter(seconds: client.pick(20, 600))
    }

    /// Jitter delays actions, but never past the next scheduled time.
    private func checkJitter(seconds: Int64) async throws {
        let first = Int64(CalendarModel.newYear)
        let spec = Temporal.ScheduleSpec(
            cronString: ["* * * * *"], startTime: .init(seconds: first), jitter: .init(seconds: seconds))
        try await client.createSchedule(client.schedule(spec))
        let times = try await client.describeSchedule().info?.futureActionTimes ?? []
        let delays: [Int64] = times.enumerated().map { $1.seconds - first - 60 * Int64($0) }
        try client.require(
            Set(delays).count > 1 && delays.allSatisfy((0...min(seconds, 60)).contains),
            "a jitter of \(seconds) s gives the delays \(delays)")
        try await client.deleteSchedule()
    }

    /// A backfill includes its start and its end, and ignores the pause, the limit of actions and the schedule's policy.
    private func backfill(_ times: [Int64], of id: String) async throws {
        guard let first = times.first, let last = times.last else { return }
        let range = Temporal.BackfillRequest(
            startTime: .init(seconds: first), endTime: .init(seconds: last), overlapPolicy: .allowAll)
        try await client.patchSchedule(.init(backfillRequest: [range]), id: id, requestID: "backfill")
        let ids = times.map(client.scheduledID)
        try await client.wait(for: "the runs of the backfill", toBe: ids) {
            try await client.list("TemporalScheduledById = '\(id)'")
        }
        try client.expect(
            "the runs from the last time on",
            await client.list("TemporalScheduledStartTime >= '\(CivilDate.text(seconds: last))'"),
            is: ids.suffix(1))
        try await client.discard(ids)
    }

    private func checkList(_ pauses: [String: Bool]) async throws {
        let wanted: Bool? = client.pick(nil, true, false)
        let query =
            "ScheduleId STARTS_WITH '\(client.name)-'" + (wanted.map { " AND TemporalSchedulePaused = \($0)" } ?? "")
        let ids = pauses.filter { wanted ?? $0.value == $0.value }.keys.sorted()
        var request = Temporal.ListSchedulesRequest(
            namespace: client.namespace, maximumPageSize: client.pick(1, 2, 9), query: query)
        var listed: [Temporal.ScheduleListEntry] = []
        repeat {
            let page = try await client.send(request)
            try client.require(page.schedules.count <= request.maximumPageSize, "a page of schedules is too long")
            listed += page.schedules
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty && listed.count <= pauses.count
        try client.expect(query, listed.map(\.scheduleID).sorted(), is: ids)
        try client.expect("the listed pauses", listed.map(\.info?.paused), is: listed.map { pauses[$0.scheduleID] })
        let count = try await client.send(Temporal.CountSchedulesRequest(namespace: client.namespace, query: query))
            .count
        try client.expect("the count of \(query)", Int(count), is: ids.count)
    }

    private func field(_ range: ClosedRange<Int>, countMax: Int) -> CalendarModel.Field {
        let first = client.random.draw(range)
        let step = client.pick(1, 1, 2, 5)
        return .init(first...min(range.upperBound, first + client.random.draw(0...step * countMax - 1)), step: step)
    }

    private func draw() -> CalendarModel {
        let day = CalendarModel.daySeconds
        // Most periods include the leap day, or a change of the clocks.
        let first = CalendarModel.newYear + day * client.pick(55, 55, 280, client.random.draw(2...320))
        var model = CalendarModel(within: first...first + 36 * day)
        model.zone = client.pick(.utc, .east, .seasonal)
        model.second = client.pick(model.second, field(0...59, countMax: 2))
        model.minute = field(0...59, countMax: 2)
        model.hour =
            model.zone == .seasonal ? .init(client.pick(1...1, 2...2, 2...2, 3...3)) : field(0...23, countMax: 2)
        model.day = client.pick(model.day, model.day, field(1...31, countMax: 20), nil)
        model.month = client.pick(model.month, model.month, field(1...4, countMax: 9))
        model.weekday = client.pick(model.weekday, field(0...6, countMax: 6))
        model.interval = client.pick(nil, (client.random.draw(day...9 * day), client.random.draw(0...day - 1)))
        model.excludedWeekday = client.pick(nil, client.random.draw(0...6))
        // The start and the end belong to the schedule.
        let times = model.times
        if times.count > 3 { model.bounds = times[1]...times[times.count - 2] }
        return model
    }

    private func text(_ field: CalendarModel.Field, names: String = "") -> String {
        let words = client.pick(names, "").split(separator: " ")
        func word(_ value: Int) -> String { words.isEmpty ? "\(value)" : String(words[value]) }
        let range = "\(word(field.range.lowerBound))-\(word(field.range.upperBound))"
        return client.pick(
            field.step == 1 ? range : "\(range)/\(field.step)", field.values.map(word).joined(separator: ","))
    }

    private func spec(of model: CalendarModel) -> Temporal.ScheduleSpec {
        var spec = Temporal.ScheduleSpec(
            startTime: .init(seconds: Int64(model.bounds.lowerBound)),
            endTime: .init(seconds: Int64(model.bounds.upperBound)),
            timezoneName: model.zone.rawValue)
        let calendar = Temporal.CalendarSpec(
            second: text(model.second), minute: text(model.minute), hour: text(model.hour),
            dayOfMonth: model.day.map { text($0) } ?? "L",
            month: text(model.month, names: "- JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC"),
            year: client.pick("*", "2088"),
            dayOfWeek: text(model.weekday, names: "SUN MON TUE WED THU FRI SAT"))
        let isCron = model.day == nil || client.pick(true, false)
        let five = [calendar.minute, calendar.hour, calendar.dayOfMonth, calendar.month, calendar.dayOfWeek].joined(
            separator: " ")
        let six = "\(five) \(calendar.year)"
        if isCron {
            spec.cronString = [model.second.values == [0] ? client.pick(five, six) : "\(calendar.second) \(six)"]
        } else {
            spec.calendar = [calendar]
        }
        if let (length, phase) = model.interval {
            if isCron {
                spec.cronString.append("@every \(length)s/\(phase)s")
            } else {
                spec.interval = [.init(interval: .init(seconds: Int64(length)), phase: .init(seconds: Int64(phase)))]
            }
        }
        if let weekday = model.excludedWeekday {
            spec.excludeCalendar = [.init(second: "*", minute: "*", hour: "*", dayOfWeek: "\(weekday)")]
        }
        return spec
    }
}
