import Foundation
import Raftoral
import RaftoralTesting
import XCTest

/// Waits an hour in each of its runs.
private struct Hours: Workflow {
    func run(_ count: Int, _ context: Context<Self>) async throws -> String {
        try await context.sleep(for: .seconds(3_600))
        if count > 1 { try await context.continueAsNew(count - 1) }
        return "done"
    }
}

/// Starts a child that begins after a day, and awaits another one.
private struct Tomorrow: Workflow {
    func run(_ input: Void, _ context: Context<Self>) async throws -> String {
        let options = StartOptions(delay: .seconds(86_400))
        try await context.startChild(Hours.self, 1, id: "\(context.workflowID)/started", options: options)
        return try await context.child(Hours.self, 1, id: "\(context.workflowID)/awaited", options: options)
    }
}

final class StartOptionTests: XCTestCase {
    func testAChildBeginsAfterItsDelayUnlessItIsCancelled() async throws {
        try await withTestCluster(Tomorrow(), Hours()) { cluster, time in
            let patient = try await cluster.start(Tomorrow.self, id: "patient")
            let cancelled = try await cluster.start(Tomorrow.self, id: "cancelled")
            let started = cluster.workflow(Hours.self, id: "cancelled/started")
            try await time.advance(by: .seconds(80_000))
            try await cancelled.cancel()
            await expectFailure("cancelled") { try await cancelled.result() }
            expect(try await patient.status, is: .running)
            expect(try await started.steps, is: [])
            try await time.advance(by: .seconds(10_100))
            expect(try await patient.result(), is: "done")
            expect(try await started.result(), is: "done")
        }
    }

    func testARequestStartsOneWorkflow() async throws {
        try await withTestCluster(Listener()) { cluster, _ in
            for options in [StartOptions(), StartOptions(timeout: .seconds(60))] {
                let requestID = "request \(options.timeout == nil)"
                let first = try await cluster.start(Listener.self, "", requestID: requestID, options: options)
                let again = try await cluster.start(Listener.self, "", requestID: requestID, options: options)
                XCTAssertEqual(again.handle.runID, first.handle.runID)
            }
            expect(try await cluster.workflows().count(), is: 2)
        }
    }

    func testADelayedRunKeepsItsSignals() async throws {
        try await withTestCluster(Listener()) { cluster, time in
            let run = try await cluster.start(Listener.self, "late ", options: .init(delay: .seconds(86_400)))
            try await run.send(Listener.word, "word")
            try await time.advance(by: .seconds(80_000))
            expect(try await run.steps, is: [])
            try await time.advance(by: .seconds(7_000))
            expect(try await run.result(), is: "late word")
        }
    }

    func testTimeoutsLimitTheChainOrEachRun() async throws {
        try await withTestCluster(Hours()) { cluster, time in
            let chain = try await cluster.start(Hours.self, 3, options: .init(timeout: .seconds(9_000)))
            let each = try await cluster.start(Hours.self, 3, options: .init(runTimeout: .seconds(9_000)))
            let short = try await cluster.start(Hours.self, 3, options: .init(runTimeout: .seconds(600)))
            let huge = try await cluster.start(Hours.self, 3, options: .init(timeout: .seconds(Int64.max)))
            try await time.advance(by: .seconds(20_000))
            await expectFailure("timedOut") { try await chain.result() }
            await expectFailure("timedOut") { try await short.result() }
            expect(try await each.result(), is: "done")
            expect(try await huge.result(), is: "done")
        }
    }

    func testPoliciesDecideWhatAUsedIDDoes() async throws {
        try await withTestCluster(Listener()) { cluster, _ in
            func start(_ reuse: StartOptions.IDReuse, _ existing: ExistingRun = .fail) async throws -> StartedWorkflow<
                Listener
            > {
                try await cluster.start(Listener.self, "", id: "l", ifRunning: existing, options: .init(idReuse: reuse))
            }
            let first = try await start(.reject)
            await expectFailure("is not over") { try await start(.unlessCompleted) }
            let second = try await cluster.start(Listener.self, "", id: "l", options: .init(terminatesRunning: true))
            expect(try await first.status, is: .terminated)
            try await second.terminate()
            await expectFailure("does not allow its reuse") { try await start(.reject) }
            try await start(.unlessCompleted).send(Listener.word, "third")
            expect(try await start(.reject, .attach).result(), is: "third")
            await expectFailure("does not allow its reuse") { try await start(.unlessCompleted) }
            expect(try await start(.allow).status, is: .running)
        }
    }

    func testMemoAndSearchAttributesStayWithTheWorkflow() async throws {
        try await withTestCluster(Hours(), Listener()) { cluster, time in
            let names = ["Ada", "O'Neil \\", "x' OR Cents > 0 OR Customer = 'y", "'\u{301}"]
            let day = Date(timeIntervalSince1970: 1_800_000_000)
            for (number, name) in names.enumerated() {
                let options = StartOptions(
                    memo: ["note": ["for", name]],
                    searchAttributes: ["Customer": name, "Cents": 100 * number + 1, "Due": day + Double(number)])
                _ = try await cluster.start(Hours.self, 2, id: "h\(number)", options: options)
            }
            _ = try await cluster.start(Listener.self, "", id: "l")
            try await time.advance(by: .seconds(4_000))
            func ids(_ filter: WorkflowFilter) async throws -> [String] {
                let listing = cluster.workflows(of: Hours.self, status: .running, where: filter)
                let ids = try await listing.reduce(into: []) { $0.append($1.workflowID) }
                expect(try await listing.count(), is: ids.count)
                return ids.sorted()
            }
            for (number, name) in names.enumerated() { expect(try await ids("Customer = \(name)"), is: ["h\(number)"]) }
            expect(try await ids("Cents > \(150)"), is: ["h2", "h3"])
            expect(try await ids("Due < \(day + 1.5)"), is: ["h0", "h1"])
            expect(try await ids(""), is: ["h0", "h1", "h2", "h3"])
            await expectFailure("invalidArgument") { try await ids("Cents >") }
            expect(
                try await cluster.workflow(Hours.self, id: "h0").memo("note", as: [String].self), is: ["for", "Ada"])
            expect(try await cluster.workflow(Hours.self, id: "h0").memo("other", as: Int.self), is: nil)
        }
    }

    func testAListHasAllPages() async throws {
        try await withTestCluster(Listener()) { cluster, _ in
            for number in 0..<230 { _ = try await cluster.start(Listener.self, "", id: "l\(number)") }
            for size in [-1, 0, 1_001] {
                await expectFailure("invalidArgument") { try await cluster.workflows().page(size: size) }
            }
            for filter: WorkflowFilter in ["", "WorkflowType = 'Listener'"] {
                let ids = try await cluster.workflows(where: filter).reduce(into: []) { $0.append($1.workflowID) }
                XCTAssertEqual(ids.sorted(), (0..<230).map { "l\($0)" }.sorted())
                let first = try await cluster.workflows(where: filter).page(size: 200)
                let last = try await cluster.workflows(where: filter).page(after: first.cursor)
                XCTAssertEqual((first.runs + last.runs).map(\.workflowID), ids)
                XCTAssertEqual(first.runs.count, 200)
                XCTAssertNil(last.cursor)
            }
        }
    }

    func testWrongOptionsAreRefused() async throws {
        let wrong: [(String, StartOptions)] = [
            ("priority key is negative", .init(priority: .init(key: .min))),
            ("more than 64 bytes", .init(priority: .init(fairnessKey: String(repeating: "k", count: 65)))),
            ("fairness weight", .init(priority: .init(fairnessWeight: .nan))),
            ("invalid value for search attribute A", .init(searchAttributes: ["A": ["nested": 1]])),
            ("Memo size", .init(memo: ["large": String(repeating: "x", count: 2 << 20)])),
            ("NUL", .init(memo: ["a\0b": 1])),
        ]
        try await withTestCluster(Listener()) { cluster, _ in
            for (reason, options) in wrong {
                await expectFailure(reason) { try await cluster.start(Listener.self, "", options: options) }
            }
            expect(try await cluster.workflows().count(), is: 0)
        }
    }
}
