import Foundation
import Raftoral
import RaftoralTesting
import XCTest

/// The same class, as callers with other code declare it.
private enum Misread: ObjectClass {
    static let className = "Wallet"
    static let taskQueue = "raftoral/functions"
    static let initialState = Balance()
    static let absent = Method<Int, Int>("absent")
    static let addText = Method<String, Int>("add")
    static let addTwo = Method<(Int, Int?), Int>("add")
}

private struct Stamped: DurableObject {
    static let initialState = 0.0
    static let stamp = Method<Void, Void>("stamp")
    static let set = Method<Bool, Void>("set")

    func define(_ methods: inout Methods) {
        methods.on(Self.stamp) { state, _ in state = .random(in: 1...2) }
        methods.on(Self.set) { isNumber, state, _ in state = isNumber ? 1 : .nan }
    }
}

private struct Lenient: DurableObject {
    static let initialState = 0
    static let onMaxAttempts = OnMaxAttempts.fail

    func define(_ methods: inout Methods) {}
}

/// Other code under the name of the class, which has lost the method that a call is in.
private struct Emptied: DurableObject {
    static let className = "Wallet"
    static let initialState = Balance()

    func define(_ methods: inout Methods) {}
}

/// The calls of one object in Swift, as clients make them.
final class ObjectTests: XCTestCase {
    func testCallsWaitInOrderAndHaveSignalsAndQueries() async throws {
        try await withTestCluster(Wallet()) { cluster, time in
            try await cluster.call(Wallet.add, key: "ada", 1)
            let holder = try await cluster.startCall(Wallet.hold, key: "ada", 10, id: "h")
            let cancelled = try await cluster.startCall(Wallet.add, key: "ada", 5_000)
            let waiters = [
                try await cluster.startCall(Wallet.add, key: "ada", 100),
                try await cluster.startCall(Wallet.add, key: "ada", 1_000),
            ]
            try await time.advance(by: .seconds(1))
            expect(try await holder.query(Wallet.held), is: 11)
            expect(try await cluster.cents("ada", "bob"), is: [1, 0])
            try await cancelled.cancel()
            await expectFailure("cancelled") { try await cancelled.result() }
            try await cluster.startedCall(of: Wallet.hold, key: "ada", id: "h").send(Wallet.go, true)
            expect(try await [holder.result(), waiters[0].result(), waiters[1].result()], is: [11, 111, 1_111])
        }
    }

    func testACallWithoutAResultChangesNoState() async throws {
        try await withTestCluster(Wallet()) { cluster, time in
            try await cluster.call(Wallet.add, key: "ada", 1)
            do throws(WorkflowRunError<Wallet.Failure>) {
                try await cluster.call(Wallet.add, key: "ada", -3)
                XCTFail("no error")
            } catch {
                guard case .failed(.overdrawn(by: 2)) = error else { return XCTFail("\(error)") }
            }
            await expectFailure("divide it") { try await cluster.call(Wallet.fill, key: "ada", 1 << 20) }
            let holder = try await cluster.startCall(Wallet.hold, key: "ada", 10)
            try await time.advance(by: .seconds(1))
            try await holder.terminate()
            expect(try await cluster.read(Wallet.self, key: "ada"), is: Balance(cents: 1))
        }
    }

    func testAnIDStandsForOneRequest() async throws {
        for codec in [nil, Masker()] {
            try await withTestCluster(Wallet(), codec: codec) { cluster, _ in
                let tags = (1...20).map(String.init)
                for _ in 1...3 {
                    expect(try await cluster.call(Wallet.tag, key: "k", Set(tags.shuffled()), id: "a"), is: 20)
                }
                await expectFailure("alreadyExists") {
                    try await cluster.call(Wallet.tag, key: "k", ["other"], id: "a")
                }
                await expectFailure("alreadyExists") { try await cluster.call(Wallet.add, key: "k", 1, id: "a") }
                expect(try await cluster.call(Wallet.add, key: "other key", 1, id: "a"), is: 1)
            }
        }
    }

    func testAWorkflowComparesWhatACodecHidesFromTheNode() async throws {
        try await withTestCluster(Wallet(), Deposits(), codec: Masker()) { cluster, _ in
            for _ in 1...3 {
                let same = try await cluster.start(Deposits.self, [.init(key: "k", cents: 5, id: "pay")])
                expect(try await same.result(), is: [5])
            }
            let other = try await cluster.start(Deposits.self, [.init(key: "k", cents: 7, id: "pay")])
            await expectFailure("another method or input") { try await other.result() }
            expect(try await cluster.cents("k"), is: [5])
        }
    }

    func testOnlyAChangedStateIsStoredAndClearingDeletesIt() async throws {
        try await withTestCluster(Wallet()) { cluster, _ in
            let long = "k" + String(repeating: "/", count: 255)
            for key in ["k%", long, "k-closed"] { try await cluster.call(Wallet.add, key: key, 5) }
            try await cluster.call(Wallet.add, key: "k-unchanged", 0)
            try await cluster.call(Wallet.close, key: "k-closed")
            var keys: Set<String> = []
            for try await key in cluster.keys(of: Wallet.self, prefix: "k") { keys.insert(key) }
            expect(keys, is: ["k%", long])
            await expectFailure("1 to 256 bytes") { try await cluster.call(Wallet.add, key: long + "x", 1) }
            await expectFailure("idReuse") {
                try await cluster.call(Wallet.close, key: "k", options: .init(idReuse: .allow))
            }
        }
    }

    func testWhatTheCodeCannotTakeKeepsItsKeyUntilItIsCancelled() async throws {
        try await withTestCluster(Wallet()) { cluster, time in
            let calls = [
                ("there is no method Wallet.absent", try await cluster.startCall(Misread.absent, key: "k", 1)),
                ("the input does not fit Wallet.add", try await cluster.startCall(Misread.addText, key: "k", "many")),
                ("has got 2 arguments", try await cluster.startCall(Misread.addTwo, key: "k", (1, nil))),
            ]
            let next = try await cluster.startCall(Wallet.add, key: "k", 7)
            for (reason, call) in calls {
                try await time.advance(by: .seconds(1))
                let wait = "\(String(describing: try await call.currentWait))"
                XCTAssertTrue(wait.contains(reason), wait)
                expect(try await next.status, is: .running)
                try await call.cancel()
                await expectFailure("cancelled") { try await call.result() }
            }
            expect(try await next.result(), is: 7)
        }
    }

    func testAStepPausesAndAStateThatCannotBeStoredStalls() async throws {
        try await withTestCluster(Wallet(), Stamped(), allowsPauses: true) { cluster, time in
            let charge = try await cluster.startCall(Wallet.charge, key: "k")
            let spoiler = try await cluster.startCall(Stamped.set, key: "k", false)
            let next = try await cluster.startCall(Stamped.set, key: "k", true)
            try await time.advance(by: .seconds(1))
            expect(try await charge.pausedSteps.count, is: 1)
            let stalled = try await spoiler.handle.describe().summary.stalled
            XCTAssertTrue(stalled.hasPrefix("a value cannot be stored as the state"), stalled)
            try await spoiler.terminate()
            try await next.result()
            expect(try await cluster.read(Stamped.self, key: "k"), is: 1)
        }
    }

    func testReplaysCoverMethods() async throws {
        await expectFailure("the state differs in a replay") {
            try await withTestCluster(Stamped()) { cluster, _ in try await cluster.call(Stamped.stamp, key: "k") }
        }
        try await withTestCluster(Wallet(), Deposits(), codec: Masker()) { cluster, time in
            try await cluster.call(Wallet.add, key: "k", 1)
            try await cluster.startCall(Wallet.hold, key: "k", 1, id: "holder")
            _ = try await cluster.start(Deposits.self, [.init(key: "free", cents: 1), .init(key: "k", cents: 1)])
            try await time.advance(by: .seconds(1))
            let report = try await cluster.checkReplay(with: Wallet(), Deposits())
            expect(report.checkedCount, is: 3)
            expect(report.divergences.map(\.reason), is: [])
            let reasons = try await cluster.checkReplay(of: "Wallet", with: Emptied()).divergences.map(\.reason)
            expect(reasons.map { $0.contains("there is no method Wallet.") }, is: [true, true])
        }
    }

    func testAClassCannotLetItsStepsFail() async throws {
        await expectFailure("its steps pause") { try await withTestCluster(Lenient()) { _, _ in } }
    }
}
