import Raftoral
import RaftoralTesting
import XCTest

private protocol Contents: Codable, Sendable {
    init()
}

private struct Cents: Contents {
    struct Card: Codable { var number = "4242" }
    var cents = 0
    var card = Card()
}

private struct CentsAndBonus: Contents {
    var cents = 0
    var card = Cents.Card()
    var bonus = 0
}

private struct RenamedCents: Contents {
    var balance = 0
    var card = Cents.Card()
}

/// A client can read this from `Cents`. A call cannot, because it would lose the number of the card.
private struct CentsWithBlankCard: Contents {
    struct Card: Codable {}
    var cents = 0
    var card = Card()
}

private struct Purse: DurableObject {
    static let initialState = Cents()
    static let fill = Method<Int, Void>("fill")

    func define(_ methods: inout Methods) { methods.on(Self.fill) { cents, state, _ in state.cents = cents } }
}

/// `Purse` after a change of its state's type.
private struct ChangedPurse<State: Contents>: DurableObject {
    static var className: String { "Purse" }
    static var initialState: State { State() }

    func define(_ methods: inout ObjectMethods<Self>) {}
}

private struct Mailing: Codable {
    var list = "news"
    var subject = "Hello"
}

private struct MailingWithoutSubject: Codable { var list: String }

private struct Newsletter<Input: Codable & Sendable>: Workflow {
    static var workflowType: String { "Newsletter" }

    func run(_ input: Input, _ context: Context<Self>) async throws {}
}

/// Sleeps, or waits for a signal or an update, as its input says.
private struct Waiter: Workflow {
    static let word = Signal<Int>("word")
    static let offer = Update<Int, Int>("offer")
    /// Nil: the wait for the signal has no timeout, and the other waits take an hour.
    var seconds: Int?

    func run(_ kind: String, _ context: Context<Self>) async throws {
        let duration = Duration.seconds(seconds ?? 3_600)
        if kind == "sleep" { return try await context.sleep(for: duration) }
        if kind == "update" {
            _ = try await context.answer(Self.offer, within: duration) {
                $0
            } validator: {
                if $0 < 0 { throw WorkflowFailure("too low") }
            }
        } else if seconds == nil {
            _ = try await context.next(Self.word)
        } else {
            _ = try await context.next(Self.word, within: duration)
        }
    }
}

/// What `checkReplay` finds besides runs that would stall: states, schedules and changed waits.
final class DeploymentCheckTests: XCTestCase {
    func testStatesAreReadAsACallReadsThem() async throws {
        for codec in [nil, Masker()] {
            try await withTestCluster(Purse(), codec: codec) { cluster, _ in
                for key in ["ada", "bob"] { try await cluster.call(Purse.fill, key: key, 500) }
                let extended = try await cluster.checkReplay(with: ChangedPurse<CentsAndBonus>())
                expect(
                    [extended.checkedStateCount, extended.divergences.count, extended.notices.count], is: [2, 0, 0])

                let renamed = try await cluster.checkReplay(with: ChangedPurse<RenamedCents>())
                expect(renamed.divergences.map(\.subject), is: [.state(key: "ada"), .state(key: "bob")])
                let text = renamed.divergences.first?.description ?? ""
                XCTAssertTrue(text.hasPrefix("the key \"ada\" (Purse v1): the state does not fit Purse: "), text)
                XCTAssertTrue(text.contains("as after a rename"), text)

                let lossy = try await cluster.checkReplay(limit: 1, with: ChangedPurse<CentsWithBlankCard>())
                expect(lossy.divergences.map { $0.reason.contains("drops the key \"card.number\"") }, is: [true])
                let other = try await cluster.checkReplay(of: "Other", with: ChangedPurse<RenamedCents>())
                expect([other.checkedStateCount, other.divergences.count], is: [0, 0])
            }
        }
    }

    func testAStateThatHasNotPassedTheCodecDoesNotFit() async throws {
        try await withTestCluster(Purse()) { cluster, _ in
            try await cluster.call(Purse.fill, key: "ada", 500)
            let thread = try LoopThread()
            let report = try await cluster.checkReplay(on: thread.loop) { registry in
                registry.codec = Masker()
                registry.register(Purse())
            }
            await thread.end()
            expect(report.divergences.map { $0.reason.contains("has not passed the codec") }, is: [true])
        }
    }

    func testTheReportNamesTheFirstKeysAndCountsTheOthers() async throws {
        try await withTestCluster(Purse()) { cluster, _ in
            let keys = (100..<203).map { "key-\($0)" }
            for key in keys { try await cluster.call(Purse.fill, key: key, 1) }
            let renamed = try await cluster.checkReplay(with: ChangedPurse<RenamedCents>())
            let named = keys.prefix(100).map { ReplayReport.Divergence.Subject.state(key: $0) }
            expect(renamed.divergences.map(\.subject), is: named + [.furtherStates(count: 3)])

            let lacking = try await cluster.checkReplay(with: Waiter())
            expect(lacking.divergences.count, is: 0)
            expect(lacking.notices.map(\.type), is: ["Purse"])
            expect(
                lacking.notices.map(\.subject), is: [.missingClass(stateCount: 103, firstKeys: Array(keys.prefix(10)))])
        }
    }

    func testAScheduleNeedsItsWorkflowAndAnInputThatFits() async throws {
        for codec in [nil, Masker()] {
            try await withTestCluster(Newsletter<Mailing>(), codec: codec) { cluster, _ in
                try await cluster.schedules.create(
                    "weekly", Newsletter<Mailing>.self, Mailing(), at: .cron("@weekly"), overlap: .skip,
                    options: .init(isPaused: true))
                let same = try await cluster.checkReplay(with: Newsletter<Mailing>())
                expect([same.checkedScheduleCount, same.divergences.count], is: [1, 0])

                let changes: [(code: any Workflow, reason: String)] = [
                    (Newsletter<Int>(), "the input does not fit workflow \"Newsletter\" version 1"),
                    (Newsletter<MailingWithoutSubject>(), "drops the key \"subject\""),
                    (Waiter(), "workflow \"Newsletter\" is not registered"),
                ]
                for change in changes {
                    let found = try await cluster.checkReplay(with: change.code).divergences
                    expect(found.map(\.subject), is: [.schedule(id: "weekly")])
                    XCTAssertTrue("\(found)".contains(change.reason), "\(found)")
                }
                expect(try await cluster.checkReplay(of: "Waiter", with: Waiter()).checkedScheduleCount, is: 0)

                let thread = try LoopThread()
                let lenient = try await cluster.checkReplay(on: thread.loop) { registry in
                    registry.register("Newsletter", isStrict: false) { (_, input: MailingWithoutSubject) in input.list }
                }
                await thread.end()
                expect([lenient.checkedScheduleCount, lenient.divergences.count], is: [1, 0])
            }
        }
    }

    func testChangedWaitsAreNotices() async throws {
        try await withTestCluster(Waiter(seconds: 3_600)) { cluster, time in
            for kind in ["sleep", "signal"] { _ = try await cluster.start(Waiter.self, kind, id: kind) }
            let bidding = try await cluster.start(Waiter.self, "update", id: "update")
            try await time.advance(by: .seconds(5))
            // The wait that follows a rejection takes only the rest of the hour, which is no change.
            await expectFailure("too low") { try await bidding.update(Waiter.offer, -1) }
            try await time.advance(by: .seconds(1))

            func notices(seconds: Int?) async throws -> [String] {
                let report = try await cluster.checkReplay(with: Waiter(seconds: seconds))
                expect([report.checkedCount, report.divergences.count], is: [3, 0])
                return report.notices.map(\.description).sorted()
            }
            let waits = [
                "signal (Waiter): the code gives the wait for the signal \"word\"",
                "sleep (Waiter): the code gives the timer \"sleep\"",
                "update (Waiter): the code gives the wait for the update \"offer\"",
            ]
            expect(try await notices(seconds: 3_600), is: [])
            expect(try await notices(seconds: 3_660), is: waits.map { "\($0) 60 s more, so the run waits longer" })
            expect(
                try await notices(seconds: 600),
                is: waits.map { "\($0) 3000 s less, but a wait that has begun is never shortened" })
            expect(
                try await notices(seconds: nil),
                is: ["\(waits[0]) no timeout, so the run waits beyond the one that has begun"])
        }
    }

    func testANewTimeoutIsANotice() async throws {
        try await withTestCluster(Waiter()) { cluster, time in
            _ = try await cluster.start(Waiter.self, "signal", id: "open")
            try await time.advance(by: .seconds(1))
            expect(try await cluster.checkReplay(with: Waiter()).notices.count, is: 0)
            let notices = try await cluster.checkReplay(with: Waiter(seconds: 60)).notices
            expect(notices.map(\.subject), is: [.changedWait(workflowID: "open")])
        }
    }
}
