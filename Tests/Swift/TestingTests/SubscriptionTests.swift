import Foundation
import Raftoral
import RaftoralTesting
import XCTest

@testable import subscription

/// Examples/Subscription.
final class SubscriptionTests: XCTestCase {
    func testItBillsEveryMonthForTenYears() async throws {
        let bills = Notes<Plan>()
        try await withTestCluster(Subscription { plan, _ in bills.add(plan) }) { cluster, time in
            var plan = Plan(customer: "Ada", cents: 900, start: .now)
            let run = try await cluster.start(Subscription.self, plan)
            var now = plan.start
            for month in 0..<120 {
                // Until the day before the next bill.
                plan.paidMonths = month + 1
                let next = plan.nextBill - 86_400
                try await time.advance(by: .seconds(next.timeIntervalSince(now)))
                now = next
                XCTAssertEqual(bills.all.count, month + 1)
                if month == 59 { try await run.send(Subscription.price, 1_200) }
            }
            try await run.cancel(reason: "enough")
            try await time.advance(by: .seconds(90 * 86_400))
            expect(try await cluster.workflows().count(), is: 11)
            expect(try await cluster.workflows(status: .cancelled).count(), is: 1)
        }
        XCTAssertEqual(bills.all.map(\.paidMonths), Array(0..<120))
        XCTAssertEqual(bills.all.map(\.cents), Array(repeating: 900, count: 60) + Array(repeating: 1_200, count: 60))
    }

    func testFreeMonthsAreNotBilled_andACancellationEndsIt() async throws {
        let bills = Notes<Plan>()
        try await withTestCluster(Subscription { plan, _ in bills.add(plan) }) { cluster, time in
            let run = try await cluster.start(Subscription.self, Plan(customer: "Ada", cents: 900, start: .now))
            try await time.advance(by: .seconds(86_400))
            _ = try await run.update(Subscription.freeMonths, 2)
            try await time.advance(by: .seconds(100 * 86_400))
            try await run.send(Subscription.cancellation, true)
            expect(try await run.result().paidMonths, is: 4)
        }
        XCTAssertEqual(bills.all.map(\.paidMonths), [0, 3])
    }
}
