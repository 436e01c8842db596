import Foundation
import Raftoral
import RaftoralTesting
import XCTest

private struct Payroll: Workflow {
    static let go = Signal<Bool>("go")
    static let ask = Update<Int, Int>("ask")
    static let token = Query<UUID>("token")

    func run(_ mistake: String, _ context: Context<Self>) async throws -> String {
        // With so many items, no replay has their order by chance.
        let wages = Dictionary(uniqueKeysWithValues: (1...30).map { ("payee \($0)", $0) })
        let drawn = Duration.seconds(Double.random(in: 0.001...0.002))
        switch mistake {
        case "id": try await context.step("pay", id: UUID()) {}
        case "result": return UUID().uuidString
        case "child": try await context.startChild(Reminder.self, Date(), id: "reminder")
        case "order": for (payee, _) in wages { try await context.step("pay", id: payee) {} }
        case "repeat": for _ in wages { try await context.step("pay") {} }
        case "duration":
            try await context.sleep(until: Date())
        case "deadline": try await context.select(.deadline(Date()) {})
        case "timeout": try await context.select(.timeout(drawn) {})
        case "signal": _ = try await context.next(Self.go, within: drawn)
        case "update": try await context.answer(Self.ask, within: drawn) { $0 }
        case "block": try await context.withTimeout(drawn + .seconds(60)) { try await context.step("pay") {} }
        case "query": try await context.publish(Self.token, UUID())
        case "sleep":
            try await context.step("pay") {}
            try await Task.sleep(for: .seconds(3_600))
        default:
            _ = await MainActor.run { 0 }
            for payee in wages.keys.sorted() { try await context.step("pay", id: payee) {} }
            let start = try await context.now()
            try await context.select(.deadline(start) {}, .timeout(.seconds(60)) {})
            try await context.startChild(Reminder.self, start, id: "reminder")
            if try context.patched("draw") { return try await context.sideEffect("draw") { UUID().uuidString } }
        }
        _ = try await context.next(Self.go)
        return ""
    }
}

private struct Reminder: Workflow {
    func run(_ due: Date, _ context: Context<Self>) async throws -> Bool { true }
}

final class ReplayProbeTests: XCTestCase {
    func testAMistakeEndsTheTestWithItsRemedy() async throws {
        for (mistake, part) in [
            ("id", "a clock or a random value"), ("result", "the run's result differs in a replay"),
            ("child", "replace Date() by context.now()"), ("order", "sort the items"), ("repeat", "id"),
            ("duration", "the end of a sleep differs"), ("sleep", "Use context.sleep"),
            ("deadline", "the time of a select"), ("timeout", "the time of a select"),
            ("signal", "the timeout of a wait"), ("update", "the timeout of a wait"),
            ("block", "the timeout of a block"), ("query", "the published value"),
        ] {
            do {
                try await withTestCluster(Payroll(), Reminder()) { cluster, _ in
                    _ = try await cluster.start(Payroll.self, mistake, id: "payroll").result(timeout: .seconds(30))
                }
                XCTFail("\(mistake) passes")
            } catch let diverged as ReplayDiverged {
                XCTAssertEqual(diverged.workflowID, "payroll")
                XCTAssertTrue(diverged.reason.contains(part), "\(mistake): \(diverged)")
            }
        }
    }

    func testTheRemediesPass() async throws {
        let result = try await withTestCluster(Payroll(), Reminder()) { cluster, _ in
            try await cluster.start(Payroll.self, "none").result()
        }
        XCTAssertNotNil(UUID(uuidString: result))
    }
}
