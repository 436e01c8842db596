import RaftoralAuditor
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Each form of a specification gives its first times of 2088, a leap year that begins on a Thursday.
struct ScheduleSpecDrill: OperatorDrill {
    let client: Exercise

    /// January 1 is day 0.
    private func at(_ day: Int64, _ hour: Int64 = 0, _ minute: Int64 = 0, _ second: Int64 = 0) -> Int64 {
        let minutes: Int64 = (day * 24 + hour) * 60 + minute
        return Int64(CalendarModel.newYear) + minutes * 60 + second
    }

    private var cronStrings: [(String, [Int64])] {
        [
            ("@hourly", [at(0, 1), at(0, 2)]), ("@daily", [at(1), at(2)]), ("@weekly", [at(3), at(10)]),
            ("@monthly", [at(31), at(60)]), ("@yearly", [at(366), at(731)]),
            ("@every 90m", [at(0, 1, 30), at(0, 3)]), ("@every 1d/6h", [at(0, 6), at(1, 6)]),
            ("30 6 * * MON-FRI", [at(0, 6, 30), at(1, 6, 30), at(4, 6, 30)]),
            ("0 0 * * 6-7", [at(2), at(3), at(9)]), ("0 0 13 * FRI", [at(43), at(225)]),
            ("0 9 L * *", [at(30, 9), at(59, 9), at(90, 9), at(120, 9)]),
            ("0 0 2,L february ?", [at(32), at(59), at(398), at(424)]),
            ("0 0 1 JAN * 2090", [at(731)]), ("40/15 * * * *", [at(0, 0, 40), at(0, 0, 55), at(0, 1, 40)]),
            ("*/25 * * * * * *", [at(0, 0, 0, 25), at(0, 0, 0, 50), at(0, 0, 1)]),
            ("CRON_TZ=Simulated/East 0 9 * * * # office", [at(0, 3, 30), at(1, 3, 30)]),
            // The clocks skip this time on March 28, and repeat it on October 31.
            ("TZ=Simulated/Seasonal 30 2 27-29 3 *", [at(86, 1, 30), at(87, 1), at(88, 0, 30)]),
            ("TZ=Simulated/Seasonal 30 2 31 10,12 *", [at(304, 0, 30), at(365, 1, 30)]),
        ]
    }

    private var otherSpecs: [(Temporal.ScheduleSpec, [Int64])] {
        let days = Temporal.StructuredCalendarSpec(
            second: [.init(start: 7)], minute: [.init(start: 8)], hour: [.init(start: 9)],
            dayOfMonth: [.init(start: 2, end: 6, step: 2)],
            month: [.init(start: 1)], dayOfWeek: [.init(start: 0, end: 6)])
        return [
            (
                .init(structuredCalendar: [days], calendar: [.init(dayOfMonth: "3")]),
                [at(1, 9, 8, 7), at(2), at(3, 9, 8, 7)]
            ),
            (
                .init(cronString: ["7 8 9 * * * *"], excludeStructuredCalendar: [days]),
                [at(0, 9, 8, 7), at(2, 9, 8, 7)]
            ),
            (.init(cronString: ["0 2,3 * * *", "0 1,2 * * *"]), [at(0, 1), at(0, 2), at(0, 3)]),
            (.init(cronString: ["@daily"], startTime: .init(seconds: at(2), nanos: 1)), [at(3)]),
            (
                .init(cronString: ["@hourly"], excludeCalendar: [.init(hour: "7")], timezoneName: "Simulated/East"),
                [at(0, 0, 30), at(0, 2, 30)]
            ),
        ]
    }

    func play() async throws {
        try await client.createSchedule(client.schedule(.init()))
        let rows = cronStrings.map { (Temporal.ScheduleSpec(cronString: [$0.0]), $0.1) } + otherSpecs
        for (spec, times) in rows.shuffled(using: &client.random) {
            try await client.send(update(to: spec))
            let request = Temporal.ListScheduleMatchingTimesRequest(
                namespace: namespace, scheduleID: client.name, startTime: .init(seconds: at(0)),
                endTime: .init(seconds: times.last ?? 0))
            try client.expect("the times of \(spec)", await client.send(request).startTime.map(\.seconds), is: times)
        }
        let texts = [
            "* * * *", "60 * * * *", "* 24 * * *", "* * 0 * *", "* * * 13 *", "* * * * 8", "* * * * * 2101",
            "5-4 * * * *", "*/0 * * * *", "@every 0s", "@every 1h/1h",
        ]
        let specs: [Temporal.ScheduleSpec] = [
            .init(jitter: .init(seconds: -1)), .init(timezoneName: "Simulated/Nowhere"),
            .init(cronString: ["TZ=Simulated/East @daily"], timezoneName: "Simulated/Seasonal"),
            .init(structuredCalendar: [.init(hour: [.init(start: 24)])]),
        ]
        for spec in specs + texts.map({ Temporal.ScheduleSpec(cronString: [$0]) }) {
            try client.require(
                await client.send(update(to: spec), unless: .invalidArgument) == nil, "\(spec) is accepted")
        }
    }

    private func update(to spec: Temporal.ScheduleSpec) -> Temporal.UpdateScheduleRequest {
        var schedule = client.schedule(spec)
        schedule.state = .init(paused: true)
        return .init(namespace: namespace, scheduleID: client.name, schedule: schedule)
    }
}
