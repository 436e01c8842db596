import Foundation
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

final class CronScheduleTests: XCTestCase {
    private func date(_ text: String) throws -> Int64 {
        let date = try Date("\(text):00Z", strategy: .iso8601)
        return Int64(date.timeIntervalSince1970) * 1_000
    }

    func test_nextTimes() throws {
        let cases = [
            ("* * * * *", "2026-12-18T08:00", "2026-12-18T08:01"),
            ("0 0 * * *", "2026-12-31T12:34", "2027-01-01T00:00"),
            ("*/15 9-17 * * MON-FRI", "2026-12-18T17:45", "2026-12-21T09:00"),
            ("30 4 29 2 *", "2026-03-01T00:00", "2028-02-29T04:30"),
            // Either of two restrictions counts.
            ("0 0 13 * 5", "2026-12-18T00:00", "2026-12-25T00:00"),
            ("5,10 0 1 jan ?", "2026-12-18T00:00", "2027-01-01T00:05"),
            ("@monthly", "2026-12-18T00:00", "2027-01-01T00:00"), ("@hourly", "2026-12-18T08:00", "2026-12-18T09:00"),
            ("@every 1h30m", "2026-12-18T08:00", "2026-12-18T09:30"),
            // As Temporal's server answers.
            ("0 0 */10 * 1", "2026-12-25T10:00", "2026-12-28T00:00"),
            ("0 0 30 * */2", "2026-12-25T10:00", "2026-12-26T00:00"),
            ("0 0 */1 * 1", "2026-12-25T10:00", "2026-12-28T00:00"),
            ("0 0 30,* * 1", "2026-12-25T10:00", "2026-12-28T00:00"),
            ("CRON_TZ=UTC 0\t5 * * *\r\n", "2026-12-25T10:00", "2026-12-26T05:00"),
            ("TZ=UTC @daily", "2026-12-25T10:00", "2026-12-26T00:00"),
            ("@every 1.5h60000ms", "2026-12-25T10:00", "2026-12-25T11:31"),
        ]
        for (text, after, next) in cases {
            XCTAssertEqual(CronSchedule(text)?.next(after: try date(after)), try date(next), text)
        }
        XCTAssertNil(CronSchedule("0 0 30 2 *"))
    }

    /// What falls into a long run is left out.
    func test_intervalsCountFromTheStart() {
        let every = CronSchedule("@every 10s")
        XCTAssertEqual(every?.next(after: 10_001, from: 5_000), 15_000)
        XCTAssertEqual(every?.next(after: 44_000, from: 5_000), 45_000)
        XCTAssertEqual(CronSchedule("@every 500ms"), CronSchedule("@every 1s"))
        XCTAssertEqual(CronSchedule("@every \(String(repeating: "9", count: 400))h"), CronSchedule("@every 8766000h"))
    }

    func test_whatIsNone() {
        for text in [
            "", "* * * *", "60 * * * *", "* 24 * * *", "* * 0 * *", "* * * 13 *", "* * * * 7", "*/0 * * * *",
            "5-1 * * * *", "a * * * *", "@every", "@every 10", "@every -1s", "@every 1..5s", "@every 0s", "CRON_TZ=UTC",
            "@never", "1,,2 * * * *",
            "CRON_TZ=Europe/Berlin 0 0 * * *",
        ] {
            XCTAssertNil(CronSchedule(text), text)
        }
    }

    func test_runsFollowEachOther() {
        let bench = Bench()
        bench.request.cronSchedule = "@every 10s"
        bench.start()
        XCTAssertNil(bench.run.state.workflowTask)
        bench.pass(10_000)
        let result = Temporal.Command.Attributes.completeWorkflowExecutionCommandAttributes(.init(result: [5]))
        bench.complete(bench.take(), result)
        XCTAssertEqual(bench.machine.run(1)?.state.status, .completed)
        guard case .workflowExecutionStartedEventAttributes(let start)? = bench.event(1) else {
            return XCTFail("no next run")
        }
        XCTAssertEqual(start.lastCompletionResult, [5])
        XCTAssertEqual(start.initiator, .cronSchedule)
        XCTAssertEqual(start.firstWorkflowTaskBackoff.milliseconds, 10_000)
        bench.pass(10_000)
        bench.complete(bench.take(), .failWorkflowExecutionCommandAttributes(.init(failure: [0x0A, 0])))
        guard case .workflowExecutionStartedEventAttributes(let next)? = bench.event(1) else {
            return XCTFail("no next run")
        }
        XCTAssertEqual(next.lastCompletionResult, [5], "that of the last success")
        XCTAssertEqual(next.continuedFailure, [0x0A, 0])
        bench.terminate()
        XCTAssertEqual(bench.machine.runningCount, 0)
    }

    func test_aScheduleHasAtMostAThousandBytes() {
        var request = Bench().request
        request.cronSchedule = String(repeating: "1,", count: 495) + "10 * * * *"
        XCTAssertNil(Validation.start(request))
        request.cronSchedule += " "
        XCTAssertEqual(Validation.start(request)?.hasPrefix("CronSchedule"), true)
    }
}
