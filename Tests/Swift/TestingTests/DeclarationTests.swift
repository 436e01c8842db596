import Raftoral
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTesting
import XCTest

private struct Job: Codable {
    var customer: String
    /// The run continues as new for this one.
    var next: String?
}

private struct Report: Workflow {
    static let runLimit = WorkflowLimit(3, perKey: 1)
    static let runKey = WorkflowKey<Job> { $0.customer }
    let begun: Notes<String>

    func run(_ job: Job, _ context: Context<Self>) async throws {
        try await context.step("begin") { begun.add(job.customer) }
        try await context.sleep(for: .seconds(600))
        if let next = job.next { try await context.continueAsNew(Job(customer: next)) }
    }
}

/// It has no key of its own.
private struct Receipt: Workflow {
    func run(_: Void, _ context: Context<Self>) async throws {}
}

private struct Month: Workflow {
    static let runKey = WorkflowKey<[String]> { $0.count }

    func run(_ customers: [String], _ context: Context<Self>) async throws {
        try await context.child(Receipt.self, (), id: "inherits")
        try await context.child(Receipt.self, (), id: "fair", options: .init(priority: .init(fairnessKey: "x")))
        _ = try await context.children(Report.self, customers.map { Job(customer: $0) }) { "report \($0.customer)" }
    }
}

private let hourly = StepQueue("mail", rate: 1 / 3_600)

private struct Notify: Workflow {
    static let stepQueues = [hourly]
    let notes: Notes<String>

    func run(_ text: String, _ context: Context<Self>) async throws {
        try await context.saga { saga in
            try await saga.step("reserve") { _ in
            } undo: { _, _ in
                notes.add("undo \(text)")
            }
            try await context.step("send", timeout: .seconds(60), retry: .for(.seconds(600)), queue: hourly) { key in
                notes.add("\(text) \(key.attempt)")
                if text == "flaky", key.attempt == 1 { throw RetryLater(delay: .seconds(1)) }
            }
        }
    }
}

private struct Race: Workflow {
    static let stepQueues = [hourly]
    let notes: Notes<String>

    func run(_: Void, _ context: Context<Self>) async throws -> Int {
        await withTaskGroup(of: Void.self) { group in
            for number in 1...3 {
                group.addTask { try? await context.step("send", id: number, queue: hourly) { notes.add("\(number)") } }
            }
            await group.next()
            group.cancelAll()
        }
        return try await context.step("count") { notes.all.count }
    }
}

private struct Broadcast: Workflow {
    static let stepQueues = [hourly]

    func run(_ count: Int, _ context: Context<Self>) async throws -> Int {
        try await withThrowingTaskGroup(of: Int.self) { group in
            for number in 1...count {
                group.addTask { try await context.step("send", id: number, queue: hourly) { 1 } }
            }
            return try await group.reduce(0, +)
        }
    }
}

private struct Booking: Workflow {
    static let stepQueues = [hourly]
    let notes: Notes<String>

    func run(_: Void, _ context: Context<Self>) async throws {
        try await context.saga { saga in
            try await saga.step("book", retry: .none, queue: hourly) { _ in
                notes.add("book")
            } undo: { _, _ in
                notes.add("undo")
            }
            try await context.sleep(for: .seconds(86_400))
        }
    }
}

private struct Daily: Workflow {
    static let schedule = WorkflowSchedule.every(.seconds(86_400), overlap: .wait)
    static let runKey = WorkflowKey<Void> { "office" }
    let notes: Notes<String>

    func run(_: Void, _ context: Context<Self>) async throws {
        try await context.step("note") { [id = context.workflowID] in notes.add(id) }
    }
}

private protocol Mistaken: Workflow where Output == Void {}
extension Mistaken { fileprivate func run(_: Input, _ context: Context<Self>) async throws {} }

private struct Keyless: Mistaken {
    typealias Input = Int
    static let runLimit = WorkflowLimit(perKey: 1)
}

private struct Stopped: Mistaken {
    typealias Input = Int
    static let runLimit = WorkflowLimit(0)
}

private struct Hungry: Mistaken {
    typealias Input = Int
    static let schedule = WorkflowSchedule.cron("@daily", overlap: .wait)
}

private struct Hasty: Mistaken {
    typealias Input = Void
    static let schedule = WorkflowSchedule.every(.milliseconds(1_500), overlap: .wait)
}

private struct Garbled: Mistaken {
    typealias Input = Void
    static let schedule = WorkflowSchedule.cron("every morning", overlap: .wait)
}

private struct Rival: Mistaken {
    typealias Input = Void
    static let stepQueues = [StepQueue("mail", limit: 1)]
}

private struct Boundless: Mistaken {
    typealias Input = Void
    static let stepQueues = [StepQueue("mail", rate: .nan)]
}

extension RunningNode {
    fileprivate func key(of id: String) async throws -> String? {
        let attributes = try await describeWorkflow(.init(workflowID: id)).searchAttributes
        return attributes["RaftoralKey"].map { String(decoding: $0.data.dropFirst().dropLast(), as: UTF8.self) }
    }
}

final class DeclarationTests: XCTestCase {
    func testTheRunsOfAWorkflowCountByTheKeyOfTheirInput() async throws {
        let begun = Notes<String>()
        try await withTestCluster(Report(begun: begun)) { cluster, time in
            for name in ["ada", "ada", "bob", "cy", "di"] {
                _ = try await cluster.start(Report.self, Job(customer: name))
            }
            try await time.advance(by: .seconds(1))
            expect(begun.all.sorted(), is: ["ada", "bob", "cy"])
            try await time.advance(by: .seconds(600))
            expect(begun.all.dropFirst(3).sorted(), is: ["ada", "di"])
        }
    }

    func testEachWayToStartGivesTheKey() async throws {
        let begun = Notes<String>()
        try await withTestCluster(Report(begun: begun), Month(), Receipt()) { cluster, time in
            let long = String(repeating: "é", count: 40)
            _ = try await cluster.start(Month.self, ["ada", "bob"], id: "month")
            _ = try await cluster.start(Report.self, Job(customer: "cy", next: "di"), id: "continued")
            _ = try await cluster.start(Report.self, Job(customer: "ed"), id: "signalled", sending: Listener.word, "")
            for id in ["1", "2"] { _ = try await cluster.start(Report.self, Job(customer: long + id), id: id) }
            try await cluster.schedules.create("s", Report.self, Job(customer: "flo"), at: .init(), overlap: .skip)
            try await cluster.schedules.trigger("s")
            try await time.advance(by: .seconds(3_600))
            let scheduled = try await cluster.schedules.describe("s").summary.recentActions.map(\.workflowID)
            var keys: [String?] = []
            for id in ["month", "inherits", "fair", "report bob", "continued", "signalled"] + scheduled {
                keys.append(try await cluster.key(of: id))
            }
            expect(keys, is: ["2", "2", nil, "bob", "di", "ed", "flo"])
            let (first, second) = (try await cluster.key(of: "1"), try await cluster.key(of: "2"))
            XCTAssertNotEqual(first, second)
            expect(first, is: "0935c6d4b7af308fc98c3ab38f0c3b1dab71c82e8ec3a899909498eac4e6b308")
        }
    }

    func testTheWaitInAStepQueueUsesNoAttemptAndNoTime_andShowsInTheDiagnosis() async throws {
        let notes = Notes<String>()
        try await withTestCluster(Notify(notes: notes)) { cluster, time in
            try await cluster.start(Notify.self, "first").result()
            let run = try await cluster.start(Notify.self, "flaky")
            try await time.advance(by: .seconds(1))
            expect(try await run.currentWait?.summary, is: #"its turn in the step queue "mail""#)
            let queue = Temporal.DescribeTaskQueueRequest(taskQueue: .init(name: "mail"), taskQueueType: .activity)
            expect(try await cluster.send(queue, kind: .read).stats?.approximateBacklogCount, is: 1)
            try await time.advance(by: .seconds(3_000))
            expect(
                try await run.currentWait?.summary,
                is: #"A rate or a limit of the step queue "mail" holds its steps back."#)
            try await time.advance(by: .seconds(3_000))
            expect(notes.all, is: ["first 1", "flaky 1"])
            try await time.advance(by: .seconds(3_000))
            try await run.result()
            expect(notes.all, is: ["first 1", "flaky 1", "flaky 2"])
        }
    }

    func testACancellationEndsTheWait_andAPausedRunGivesWay() async throws {
        let notes = Notes<String>()
        try await withTestCluster(Notify(notes: notes)) { cluster, time in
            for text in ["first", "cancelled", "paused", "last"] {
                _ = try await cluster.start(Notify.self, text, id: text)
                try await time.advance(by: .seconds(1))
            }
            let cancelled = cluster.workflow(Notify.self, id: "cancelled")
            try await cancelled.cancel()
            await expectFailure("cancelled") { try await cancelled.result() }
            _ = try await cluster.send(Temporal.PauseWorkflowExecutionRequest(workflowID: "paused"), kind: .write)
            try await time.advance(by: .seconds(3_600))
            expect(notes.all, is: ["first 1", "undo cancelled", "last 1"])
            _ = try await cluster.send(Temporal.UnpauseWorkflowExecutionRequest(workflowID: "paused"), kind: .write)
            try await time.advance(by: .seconds(3_600))
            expect(notes.all.last, is: "paused 1")
        }
    }

    func testACompensationWaitsInTheQueueOfItsStep_alsoInACancelledRun() async throws {
        let notes = Notes<String>()
        try await withTestCluster(Booking(notes: notes)) { cluster, time in
            let run = try await cluster.start(Booking.self)
            try await time.advance(by: .seconds(1))
            try await run.cancel()
            try await time.advance(by: .seconds(3_000))
            expect(notes.all, is: ["book"])
            try await time.advance(by: .seconds(3_000))
            expect(notes.all, is: ["book", "undo"])
            await expectFailure("cancelled") { try await run.result() }
        }
    }

    func testTheLosersOfARaceLeaveTheQueue() async throws {
        try await withTestCluster(Race(notes: Notes())) { cluster, _ in
            expect(try await cluster.start(Race.self).result(), is: 1)
        }
    }

    func testOnlySomeStepsOfARunWaitInTheCluster() async throws {
        try await withTestCluster(Broadcast()) { cluster, time in
            let run = try await cluster.start(Broadcast.self, 260)
            try await time.advance(by: .seconds(1))
            expect(try await run.handle.describe().openSteps.count, is: 256)
            try await time.advance(by: .seconds(4 * 3_600))
            expect(try await run.handle.describe().openSteps.count, is: 255)
            try await run.cancel()
            await expectFailure("cancelled") { try await run.result() }
        }
    }

    func testAStepQueueThatIsNotDeclaredStallsTheRun() async throws {
        try await withTestCluster { registry in
            registry.register("send") { try await $0.step("send", queue: hourly) { XCTFail("it has no limit") } }
        } body: { cluster, time in
            let run = try await cluster.start("send", input: Int?.none, returning: Int?.self)
            try await time.advance(by: .seconds(1))
            let summary = try await run.currentWait?.summary ?? ""
            XCTAssertTrue(summary.contains("which is not declared"), summary)
        }
    }

    func testADeclaredScheduleStartsItsWorkflow() async throws {
        let notes = Notes<String>()
        try await withTestCluster(Daily(notes: notes)) { cluster, time in
            expect(try await cluster.schedules.list().map(\.id), is: ["test/Daily"])
            try await time.advance(by: .seconds(2 * 86_400))
            expect(notes.all.count, is: 2)
            expect(try await cluster.key(of: notes.all.first ?? ""), is: "office")
        }
    }

    func testWrongDeclarationsAreRefusedAtTheStart() async throws {
        let mistakes: [([any Workflow], String)] = [
            ([Keyless()], "has a limit for each key, but no key"), ([Stopped()], "give one from 1"),
            ([Hungry()], "has a schedule and an input"), ([Hasty()], "give whole seconds"),
            ([Garbled()], "it has 2 fields"), ([Boundless()], "has a rate of nan"),
            ([Rival(), Race(notes: Notes())], #"two step queues are named "mail""#),
        ]
        for (workflows, text) in mistakes {
            await expectFailure(text) {
                try await withTestCluster {
                    for one in workflows { $0.register(one) }
                } body: { _, _ in
                }
            }
        }
        let configuration = WorkerConfiguration(peers: [HostPort(host: "127.0.0.1", port: 1)])
        await expectFailure("their app needs a name") { try WorkflowWorker(configuration, log: .silent) { Rival() } }
    }
}
