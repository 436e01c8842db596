import Raftoral
import RaftoralTesting
import XCTest

private struct Transfer: Workflow {
    struct Order: Codable {
        var cents: Int
        var survives = false
    }

    func run(_ order: Order, _ context: Context<Self>) async throws -> Int {
        try await context.saga { saga in
            try await context.call(order.survives ? Wallet.survive : Wallet.add, key: "source", -order.cents)
            try saga.undoCall(Wallet.add, key: "source", order.cents)
            return try await context.call(Wallet.add, key: "target", order.cents)
        }
    }
}

private struct Reminder: Workflow {
    func run(_ input: Void, _ context: Context<Self>) async throws -> [Int] {
        let options = StartOptions(delay: .seconds(60))
        let dropped = try await context.startCall(Wallet.add, key: "k", 100, options: options)
        try await context.startCall(Wallet.add, key: "k", 1, options: options)
        try await context.cancelWorkflow(id: dropped)
        let before = try await context.read(Wallet.self, key: "k").cents
        try await context.sleep(for: .seconds(61))
        return [before, try await context.read(Wallet.self, key: "k").cents]
    }
}

/// Each execution has its own order of the tags.
private struct Unordered: Workflow {
    func run(_ input: Void, _ context: Context<Self>) async throws {
        try await context.call(Wallet.tag, key: "k", Set((1...20).map(String.init).shuffled()))
        try await context.call(Wallet.add, key: "k", 1)
        try await context.call(Wallet.add, key: "k", 1)
    }
}

/// Workflows and methods that call objects.
final class ObjectCallerTests: XCTestCase {
    func testASagaUndoesItsCallUnlessItCompletes() async throws {
        try await withTestCluster(Wallet(), Transfer()) { cluster, _ in
            try await cluster.call(Wallet.add, key: "source", 10)
            expect(try await cluster.start(Transfer.self, .init(cents: 3)).result(), is: 3)
            let failed = try await cluster.start(Transfer.self, .init(cents: -4), id: "failed")
            await expectFailure("overdrawn") { try await failed.result() }
            expect(try await cluster.cents("source", "target"), is: [7, 3])
            await expectFailure("a saga has called") { try await cluster.resetToStart("failed") }
        }
    }

    func testAMethodChangesItsStateWithinASaga() async throws {
        try await withTestCluster(Wallet()) { cluster, _ in
            try await cluster.call(Wallet.add, key: "source", 10)
            try await cluster.call(Wallet.pull, key: "target", 3)
            await expectFailure("too much") { try await cluster.call(Wallet.pull, key: "target", 6) }
            expect(try await cluster.cents("source", "target"), is: [7, 3])
        }
    }

    func testACancelledCallerLearnsTheOutcome() async throws {
        try await withTestCluster(Wallet(), Transfer()) { cluster, time in
            try await cluster.call(Wallet.add, key: "source", 10)
            let run = try await cluster.start(Transfer.self, .init(cents: 3, survives: true))
            try await time.advance(by: .seconds(1))
            try await run.cancel()
            await expectFailure("cancelled") { try await run.result() }
            expect(
                try await run.handle.describe().checkpoints.map { $0.value?.data },
                is: [Array("7".utf8), Array("10".utf8)])
            expect(try await cluster.cents("source", "target"), is: [10, 0])
        }
    }

    func testACancellationDoesNotReachACompensation() async throws {
        try await withTestCluster(Wallet(), Transfer()) { cluster, time in
            try await cluster.call(Wallet.add, key: "source", 10)
            let blocker = try await cluster.startCall(Wallet.hold, key: "target", 0)
            let run = try await cluster.start(Transfer.self, .init(cents: -4))
            try await time.advance(by: .seconds(1))
            let holder = try await cluster.startCall(Wallet.hold, key: "source", 0)
            try await blocker.send(Wallet.go, true)
            try await time.advance(by: .seconds(1))
            try await run.cancel()
            try await time.advance(by: .seconds(1))
            expect(try await cluster.cents("source"), is: [14])
            try await holder.send(Wallet.go, true)
            await expectFailure("overdrawn") { try await run.result() }
            expect(try await cluster.cents("source", "target"), is: [10, 0])
        }
    }

    func testARunDelaysCancelsAndReads() async throws {
        try await withTestCluster(Wallet(), Reminder(), codec: Masker()) { cluster, time in
            let run = try await cluster.start(Reminder.self)
            try await time.advance(by: .seconds(62))
            expect(try await run.result(), is: [0, 1])
        }
    }

    func testAwaitingAKeyOfAWaitingAncestorFails() async throws {
        try await withTestCluster(Wallet(), Deposits()) { cluster, _ in
            expect(try await cluster.call(Wallet.relay, key: "a", "b"), is: "[1]")
            await expectFailure("Deadlock") { try await cluster.call(Wallet.relay, key: "a", "a") }
        }
    }

    func testAChosenIDActsOnceForRunsAndClients() async throws {
        for codec in [nil, Masker()] {
            try await withTestCluster(Wallet(), Deposits(), codec: codec) { cluster, _ in
                let (long, once) = (String(repeating: "%", count: 256), Deposits.Deposit(key: "k", cents: 1, id: "a"))
                try await cluster.call(Wallet.add, key: "k", 1, id: "a")
                let run = try await cluster.start(Deposits.self, [once, once, .init(key: long, cents: 2)])
                expect(try await run.result(), is: [1, 1, 2])
                let other = try await cluster.start(Deposits.self, [once, .init(key: "k", cents: 2, id: "a")])
                await expectFailure("another method or input") { try await other.result() }
                expect(try await cluster.cents("k"), is: [1])
            }
        }
    }

    func testARunThatIsResetJoinsItsCalls() async throws {
        for codec in [nil, Masker()] {
            try await withTestCluster(Wallet(), Unordered(), codec: codec) { cluster, _ in
                try await cluster.start(Unordered.self, id: "w").result()
                for _ in 1...2 {
                    try await cluster.resetToStart("w")
                    try await cluster.workflow(Unordered.self, id: "w").result()
                }
                let state = try await cluster.read(Wallet.self, key: "k")
                expect([state.cents, state.log.count], is: [2, 20])
                // A new run of the id makes calls of its own.
                try await cluster.start(Unordered.self, id: "w", options: .init(idReuse: .allow)).result()
                expect(try await cluster.cents("k"), is: [4])
            }
        }
    }

    func testWithACodecTheIDsOfCallsHaveASecretSalt() async throws {
        try await withTestCluster(Wallet(), Deposits(), codec: Masker()) { cluster, _ in
            let run = try await cluster.start(Deposits.self, [.init(key: "k", cents: 1)])
            _ = try await run.result()
            let stored = try await run.handle.describe().objects?.salt
            let salt = try XCTUnwrap(stored)
            expect(salt.encoding, is: "binary/masked")
            XCTAssertGreaterThan(salt.data.count, 32)
        }
    }
}
