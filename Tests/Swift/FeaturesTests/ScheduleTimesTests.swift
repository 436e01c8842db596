import Foundation
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages
import RaftoralWorkflows
import XCTest

@testable import RaftoralFeatures

func seconds(_ text: String) -> Int64 { (SearchAttributeValue.microseconds(Array(text.utf8)[...]) ?? 0) / 1_000_000 }

func systemZone(_ name: String) throws -> TimeZoneRules {
    let file = try Data(contentsOf: URL(fileURLWithPath: "/usr/share/zoneinfo/" + name))
    return try XCTUnwrap(TimeZoneRules(name: name, release: "", file: Array(file)), name)
}

final class ScheduleTimesTests: XCTestCase {
    private func times(_ spec: Temporal.ScheduleSpec, after start: String, count: Int, _ rules: Rules = .newest) throws
        -> [String]
    {
        let spec = try spec.canonical()
        let zones = spec.timezoneName.isEmpty ? [:] : [spec.timezoneName: try systemZone(spec.timezoneName)]
        var times = ScheduleTimes(spec, zones: zones, rules: rules)
        return times.list(after: seconds(start + ":00Z"), count: count).times.map {
            String(CivilDate.text(seconds: $0.seconds).dropLast(4))
        }
    }

    func test_cronStrings() throws {
        let cases = [
            ("0 6 * * MON", ["2026-12-28T06:00", "2027-01-04T06:00"]),
            // Both the day of the month and that of the week.
            ("0 0 13 * fr", ["2027-08-13T00:00", "2028-10-13T00:00"]),
            ("0 0 * * 6-7", ["2026-12-27T00:00", "2027-01-02T00:00"]),
            ("50/5 23 31 December * 2030-2100/70 # why", ["2030-12-31T23:50", "2030-12-31T23:55"]),
            ("0 0 0 29 2 * *", ["2028-02-29T00:00", "2032-02-29T00:00"]), ("0 0 30 2 *", []), ("0 0 * * * 2020", []),
            ("@monthly", ["2027-01-01T00:00", "2027-02-01T00:00"]),
            ("@every 1d/90m", ["2026-12-27T01:30", "2026-12-28T01:30"]),
            ("CRON_TZ=Asia/Kolkata 0 9 1 * *", ["2027-01-01T03:30", "2027-02-01T03:30"]),
            // The hour is skipped on that day in each year.
            ("TZ=Europe/Berlin 30 2 25-31 3 SUN", ["2027-03-28T01:00", "2028-03-26T01:00"]),
            ("0 9 L 2 *", ["2027-02-28T09:00", "2028-02-29T09:00"]),
            ("0 9 15,L 4 *", ["2027-04-15T09:00", "2027-04-30T09:00"]),
            ("0 9 L * SUN", ["2027-01-31T09:00", "2027-02-28T09:00"]),
            ("0 9 L 2 * 2096,2100", ["2096-02-29T09:00", "2100-02-28T09:00"]),
        ]
        for (text, expected) in cases {
            XCTAssertEqual(try times(.init(cronString: [text]), after: "2026-12-26T09:00", count: 2), expected, text)
        }
    }

    func test_aTimeWithAFixedHourHappensOnceOnEachDay() throws {
        let (start, end) = (seconds("2025-01-01T00:00:00Z"), seconds("2026-01-01T00:00:00Z"))
        for name in ["Europe/Berlin", "America/New_York", "America/Santiago", "Africa/Cairo", "Australia/Lord_Howe"] {
            let zones = [name: try systemZone(name)]
            for fields in ["0 0", "30 1", "15 2", "30 23"] {
                let text = "TZ=\(name) \(fields) * * *"
                var times = ScheduleTimes(try Temporal.ScheduleSpec(cronString: [text]).canonical(), zones: zones)
                let found = times.list(after: start, through: end, count: .max).times.map(\.milliseconds)
                XCTAssertEqual(found.count, 365, text)
                let cron = try XCTUnwrap(CronSchedule(text, zones: zones))
                for (one, next) in zip(found, found.dropFirst()) {
                    XCTAssertTrue((82_800_000...90_000_000).contains(next - one), text)
                    // The run ends while the hour is repeated.
                    XCTAssertEqual(cron.next(after: one + 3_000_000), next, text)
                }
            }
        }
    }

    func test_aChangeOfClocksLeavesHourlyTimesAndExclusionsAsTheyAre() throws {
        var spec = Temporal.ScheduleSpec(cronString: ["30 * * * *"], timezoneName: "America/New_York")
        XCTAssertEqual(try times(spec, after: "2056-11-05T05:00", count: 2), ["2056-11-05T05:30", "2056-11-05T06:30"])
        spec.cronString = ["30 2,3 * * *"]
        for (hour, expected) in [("2", "2056-03-12T07:30"), ("9", "2056-03-12T07:00")] {
            spec.excludeCalendar = [.init(minute: "30", hour: hour)]
            XCTAssertEqual(try times(spec, after: "2056-03-12T00:00", count: 1), [expected])
        }
    }

    func test_atLevel7ASkippedTimeDoesNotHappenAndARepeatedOneHappensTwice() throws {
        let spec = Temporal.ScheduleSpec(cronString: ["30 1,2 * * *"], timezoneName: "America/New_York")
        XCTAssertEqual(
            try times(spec, after: "2056-03-12T00:00", count: 2, Rules(level: 7)),
            ["2056-03-12T06:30", "2056-03-13T05:30"])
        XCTAssertEqual(
            try times(spec, after: "2056-11-05T00:00", count: 3, Rules(level: 7)),
            ["2056-11-05T05:30", "2056-11-05T06:30", "2056-11-05T07:30"])
    }

    func test_aMistakeIsRefusedWithItsPlace() {
        let many = Array(repeating: "@daily", count: Temporal.ScheduleSpec.partCountMax + 1)
        let cases: [(Temporal.ScheduleSpec, String)] = [
            (.init(cronString: ["@daily", "0 24 * * *"]), "cron_string[1], hour: '24' is not a number from 0 to 23"),
            (.init(cronString: ["* * *"]), "cron_string[0]: it has 3 fields"),
            (.init(cronString: ["*/0 * * * *"]), "cron_string[0], minute: the step of '*/0'"),
            (.init(cronString: ["@every 10"]), "cron_string[0], @every: '10' is not a duration"),
            (.init(cronString: ["@every 1h/1h"]), "cron_string[0]: the phase"),
            (.init(cronString: ["TZ=Asia/Tokyo @daily", "@daily"]), "cron_string[1]: conflicting time zones"),
            (.init(calendar: [.init(dayOfWeek: "fri-mon")]), "calendar[0], day_of_week: 'fri-mon' ends before"),
            (.init(excludeCalendar: [.init(month: "ja")]), "exclude_calendar[0], month: 'ja' is not"),
            (
                .init(structuredCalendar: [.init(year: [.init(start: 1_999)])]),
                "structured_calendar[0], year: 1999-1999"
            ),
            (.init(interval: [.init(interval: .init(nanos: 5))]), "interval[0]: the interval is shorter than 1 s"),
            (
                .init(structuredCalendar: [.init(hour: [.init(start: 22, end: 2)])]),
                "structured_calendar[0], hour: 22-2 ends before"
            ),
            (.init(jitter: .init(seconds: -1)), "jitter: it is negative"),
            (.init(cronString: many), "spec: it has more than 200"),
            (.init(excludeCalendar: Array(repeating: .init(), count: 1_001)), "spec: it excludes more than 1000"),
            (.init(cronString: [String(repeating: " ", count: 70_000)]), "spec: it has more than 65536 bytes"),
        ]
        for (spec, expected) in cases {
            XCTAssertThrowsError(try spec.canonical(), expected) {
                let message = ($0 as? SpecProblem)?.message ?? ""
                XCTAssertTrue(message.hasPrefix("Invalid schedule spec: " + expected), message)
            }
        }
    }

    func test_timesAreThoseOfANaiveSearch() throws {
        var random = SeededRandom(seed: 1)
        let zone = try systemZone("Australia/Lord_Howe")
        func calendar() -> Temporal.CalendarSpec {
            func one(_ texts: String...) -> String { texts[Int.random(in: texts.indices, using: &random)] }
            return .init(
                second: one("0", "*"), minute: one("*", "0", "15-45/15"), hour: one("*", "1-2", "*/5", "23"),
                dayOfMonth: one("*", "1-4", "*/2"), month: one("*", "4,10"), dayOfWeek: one("*", "0", "4-6"))
        }
        func matches(_ calendar: Temporal.StructuredCalendarSpec, _ time: Int64) -> Bool {
            var (local, parts) = (Int(time), tm())
            gmtime_r(&local, &parts)
            let values = [parts.tm_sec, parts.tm_min, parts.tm_hour, parts.tm_mday, parts.tm_mon + 1, parts.tm_wday]
            let fields = [
                calendar.second, calendar.minute, calendar.hour, calendar.dayOfMonth, calendar.month,
                calendar.dayOfWeek,
            ]
            return zip(values, fields).allSatisfy { value, ranges in
                ranges.contains { ($0.start...$0.end).contains(value) && (value - $0.start) % $0.step == 0 }
            }
        }
        var foundCount = 0
        for round in 0..<80 {
            let rules = Rules(level: round < 40 ? 7 : 8)
            // Clocks change by half an hour on the first Sundays of April and October.
            let start = seconds(round % 2 == 0 ? "2027-04-02T00:00:00Z" : "2027-10-01T00:00:00Z")
            var included = calendar()
            included.second = "0"
            let spec = try Temporal.ScheduleSpec(
                calendar: [included], excludeCalendar: [calendar()], timezoneName: zone.name
            ).canonical()
            let (isOnce, excluded) = (
                rules.takesLocalTimesOnce && included.hour != "*", spec.excludeStructuredCalendar[0]
            )
            var latest = start + zone.period(at: start).offset
            let expected = stride(from: start + 60, through: start + 3 * 86_400, by: 60).filter { time in
                let local = time + zone.period(at: time).offset
                let reached = stride(from: isOnce ? latest + 60 : local, through: local, by: 60)
                latest = max(latest, local)
                return reached.contains { matches(spec.structuredCalendar[0], $0) && !matches(excluded, $0) }
                    && !matches(excluded, local)
            }
            var times = ScheduleTimes(spec, zones: [zone.name: zone], rules: rules)
            times.leftStepCount = 20_000
            let found = times.list(after: start, through: start + 3 * 86_400, count: .max).times
            XCTAssertEqual(found.map(\.seconds), expected, "round \(round)")
            foundCount += found.count
        }
        XCTAssertGreaterThan(foundCount, 1_000)
    }

    func test_jitterIsStableAndEndsBeforeTheNextTime() throws {
        let spec = try Temporal.ScheduleSpec(cronString: ["@every 10s"], jitter: .init(seconds: 3_600)).canonical()
        func delays(_ name: String) -> [Int64] {
            var times = ScheduleTimes(spec, zones: [:], name: name)
            return (1...100).map { times.dueMilliseconds(of: $0 * 10) - $0 * 10_000 }
        }
        XCTAssertEqual(delays("a"), delays("a"))
        XCTAssertNotEqual(delays("a"), delays("b"))
        XCTAssertTrue(delays("a").allSatisfy { $0 >= 0 && $0 < 10_000 })
        XCTAssertGreaterThan(Set(delays("a").map { $0 / 1_000 }).count, 8)
    }

    func test_zonesHaveTheOffsetsOfFoundation() throws {
        for name in [
            "Europe/Berlin", "Europe/Dublin", "America/Santiago", "America/Nuuk", "Asia/Tehran", "Pacific/Chatham",
        ] {
            let (rules, reference) = (try systemZone(name), try XCTUnwrap(TimeZone(identifier: name)))
            // Up to 2037 the file lists the changes, and later ones follow from its rule.
            for year in [1_990, 2_020, 2_036, 2_050, 2_099] {
                let start = seconds("\(year)-01-01T00:00:00Z")
                let changes = rules.changeSeconds.filter { (start..<start + 365 * 86_400).contains($0) }
                for time in changes + changes.map({ $0 - 1 }) + [start, start + 180 * 86_400] {
                    let offset = reference.secondsFromGMT(for: Date(timeIntervalSince1970: Double(time)))
                    XCTAssertEqual(rules.period(at: time).offset, Int64(offset), "\(name) at \(time)")
                }
            }
        }
    }

    func test_aNameCannotLeaveTheZoneDatabase() {
        for name in ["America/Argentina/La_Rioja", "Etc/GMT+5", "America/Port-au-Prince"] {
            XCTAssertTrue(TimeZoneRules.isName(name), name)
        }
        let long = String(repeating: "A", count: 65)
        for name in ["", "/Etc/UTC", "../Up", "Europe/../../Up", "Europe/", "localtime", "A.b", "A\0b", "Ä", long] {
            XCTAssertFalse(TimeZoneRules.isName(name), name)
        }
    }

    func test_aZoneFileThatIsCutOffIsRefused() throws {
        let file = Array(try Data(contentsOf: URL(fileURLWithPath: "/usr/share/zoneinfo/Europe/Berlin")))
        for count in stride(from: 0, to: file.count - 30, by: 97) {
            XCTAssertNil(TimeZoneRules(name: "Zone", release: "", file: Array(file[..<count])), "\(count) bytes")
        }
    }
}
