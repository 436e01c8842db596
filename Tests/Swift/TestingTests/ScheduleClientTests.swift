import Foundation
import Raftoral
import RaftoralTesting
import XCTest

private struct Invoice: Workflow {
    func run(_ customer: String, _ context: Context<Self>) async throws -> String {
        try await context.sleep(for: .seconds(60))
        return "billed \(customer)"
    }
}

/// Its first run outlasts three further times of an hourly schedule. Each run continues as new once.
private struct Closing: Workflow {
    func run(_ isContinued: Bool, _ context: Context<Self>) async throws -> Int {
        guard isContinued else { try await context.continueAsNew(true) }
        try await context.sleep(for: .seconds(3 * 3_600 + 1_800))
        return Int(context.scheduledTime?.timeIntervalSince1970 ?? 0)
    }
}

final class ScheduleClientTests: XCTestCase {
    func testALateRunKnowsItsTimeWhichItsOverlapChooses() async throws {
        for (overlap, hours): (ScheduleOverlap, Int) in [(.wait, 1), (.once, 3), (.skip, 4)] {
            try await withTestCluster(Closing()) { cluster, time in
                try await cluster.schedules.create(
                    "hourly", Closing.self, false, at: .every(.seconds(3_600)), overlap: overlap,
                    options: .init(actionCount: 2))
                try await time.advance(by: .seconds(10 * 3_600))
                let actions = try await cluster.schedules.describe("hourly").summary.recentActions
                var times: [Int] = []
                for action in actions {
                    times.append(try await cluster.run(of: Closing.self, id: action.workflowID).result())
                }
                let first = Int(actions.first?.time.timeIntervalSince1970 ?? 0)
                XCTAssertEqual(times, [first, first + hours * 3_600], "\(overlap)")
            }
        }
    }

    func testAScheduleStartsASwiftWorkflowEachMonthInItsZone() async throws {
        try await withTestCluster(Invoice()) { cluster, time in
            let schedules = cluster.schedules
            try await schedules.create(
                "monthly", Invoice.self, "Ada", at: .cron("0 6 1 * *", timeZone: "Europe/Berlin"), overlap: .wait,
                options: .init(actionCount: 12))
            try await time.advance(by: .seconds(400 * 86_400))
            let year = try await schedules.describe("monthly")
            XCTAssertEqual(year.startedCount, 12)
            XCTAssertEqual(year.summary.nextTimes, [])
            let actions = year.summary.recentActions
            XCTAssertEqual(Set(actions.map { $0.workflowID.suffix(12) }), ["01T04:00:00Z", "01T05:00:00Z"])
            XCTAssertEqual(Set(actions.map(\.status)), [.completed])
            let result = try await cluster.run(of: Invoice.self, id: actions[0].workflowID).result()
            XCTAssertEqual(result, "billed Ada")
        }
    }

    func testAScheduledRunHasTheOptionsOfAStart() async throws {
        try await withTestCluster(Invoice()) { cluster, time in
            let start = StartOptions(timeout: .seconds(10), memo: ["note": 7], searchAttributes: ["Customer": "Ada"])
            try await cluster.schedules.create(
                "daily", Invoice.self, "Ada", at: .cron("@daily"), overlap: .skip, options: .init(actionCount: 1),
                start: start)
            try await time.advance(by: .seconds(2 * 86_400))
            let runs = try await cluster.workflows(where: "Customer = 'Ada'").page().runs
            XCTAssertEqual(runs.map(\.status), [.timedOut])
            let run = cluster.workflow(Invoice.self, id: runs.first?.workflowID ?? "")
            expect(try await run.memo("note", as: Int.self), is: 7)
            await expectFailure("no `delay`") {
                try await cluster.schedules.update(
                    "daily", Invoice.self, "", at: .cron("@daily"), overlap: .skip, start: .init(delay: .seconds(1)))
            }
        }
    }

    func testAClientElsewhereHasTheSchedulesOfItsNamespace() async throws {
        try await withTestCluster(Invoice()) { cluster, _ in
            let thread = try LoopThread()
            let client = RaftoralClient(peers: [cluster.address], on: thread.loop)
            try await client.namespace("default").schedules.create(
                "daily", Invoice.self, "Ada", at: .cron("@daily"), overlap: .skip)
            let listed = try await client.schedules.list()
            XCTAssertEqual(listed.map(\.id), ["daily"])
            do {
                _ = try await client.namespace("missing").schedules.list()
                XCTFail("a namespace that does not exist has no list")
            } catch WorkflowCallError.call(let status) {
                XCTAssertEqual(status.code, .notFound)
                XCTAssertTrue(status.message.contains("missing"), status.message)
            }
            await client.close()
            await thread.end()
        }
    }

    func testAScheduleIsChangedByHand() async throws {
        try await withTestCluster(Invoice()) { cluster, time in
            let schedules = cluster.schedules
            try await schedules.create(
                "hourly", Invoice.self, "Ada", at: .every(.seconds(3_600)), overlap: .skip,
                options: .init(isPaused: true))
            try await schedules.create("other", Invoice.self, "Bob", at: .init(), overlap: .skip)
            try await schedules.trigger("hourly")
            try await schedules.backfill(
                "hourly", Date(timeIntervalSince1970: 3_600)...Date(timeIntervalSince1970: 10_800))
            try await time.advance(by: .seconds(86_400))
            var seen = try await schedules.describe("hourly")
            XCTAssertEqual([seen.startedCount, seen.waitingCount], [4, 0])

            try await schedules.update("hourly", Invoice.self, "Eve", at: .every(.seconds(86_400)), overlap: .skip)
            try await time.advance(by: .seconds(2 * 86_400))
            try await schedules.pause("hourly", reason: "holiday")
            let paused = try await schedules.list(where: "TemporalSchedulePaused = true")
            XCTAssertEqual(paused.map(\.notes), ["holiday"])
            try await schedules.unpause("hourly")
            seen = try await schedules.describe("hourly")
            XCTAssertEqual(seen.startedCount, 6)
            XCTAssertFalse(seen.summary.isPaused)

            try await schedules.delete("hourly")
            let left = try await schedules.list()
            XCTAssertEqual(left.map(\.id), ["other"])
        }
    }
}
