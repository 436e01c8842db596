import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

final class RemoteMessageTests: TwoShardsTestCase {
    func test_aChildThatEndsBeforeTheAnswerToItsStartRunsOnceAndReportsInOrder() throws {
        here.complete(here.take(), startChild(far, .abandon))
        receive(try first(in: here), in: there)
        there.complete(there.take(far), .done)
        XCTAssertNil(receive(try first(in: there), in: here))
        settle()
        XCTAssertEqual(events("child"), wholeChild)
        XCTAssertEqual(there.machine.runCount, 1)
    }

    func test_aChildInheritsPriorityVersionAndRoot() {
        let priority = Temporal.Priority(priorityKey: 1).encoded()
        here.run.state.request.priority = priority
        here.complete(here.take(), .startChild(far))
        var remote = here.run.outbox.remote[0]
        remote.versioning = RunVersioning(behavior: .pinned, version: "shop.v1", isInherited: true)
        receive(remote, in: there)
        XCTAssertEqual(there.run(far).request.priority, priority)
        XCTAssertEqual(there.run(far).state.versioning?.version, "shop.v1")
        XCTAssertEqual(there.run(far).root, here.run.execution)
    }

    func test_aRunAtTheIndexOfAForeignParentIsNoParent() {
        let twin = ids(of: there)[1]
        there.start(twin)
        XCTAssertEqual(there.run(twin).id.index, here.run.id.index)
        here.complete(here.take(), .startChild(far))
        settle()
        there.complete(there.take(twin), cancelChild(far))
        XCTAssertEqual(events("cancel", of: twin), ["requestCancelExternalWorkflowExecutionFailed"])
        here.complete(here.take(), cancelChild(far))
        settle()
        XCTAssertTrue(there.run(far).state.isCancelRequested)
    }

    func test_onlyMessagesToTheSameReceiverWaitForEachOther() {
        let (near, absent) = (ids(of: here)[0], ids(of: there)[1])
        here.complete(here.take(), .startChild(far), .signal(to: far), .signal(to: absent), .startChild(near))
        XCTAssertNotNil(here.machine.run(workflowID: near))
        XCTAssertEqual(here.run.outbox.sendable.map(\.message.initiatedEventID), [5, 7])
        XCTAssertEqual(here.machine.dueRuns(at: here.now + 86_400_000, limit: 9), [])
        settle()
        XCTAssertEqual(
            events("signal"), ["signalExternalWorkflowExecutionFailed", "externalWorkflowExecutionSignaled"])
        XCTAssertEqual(events("signal", of: far), ["workflowExecutionSignaled"])
    }

    func test_aParentThatEndsWhileAStartIsInFlightAppliesItsPolicy() {
        here.complete(here.take(), .startChild(far))
        here.terminate()
        XCTAssertTrue(here.run.state.hasWorkAfterEnd)
        XCTAssertNotNil(here.run.wakeMilliseconds, "the store keeps only ended runs with deadlines")
        settle()
        XCTAssertEqual(there.run(far).state.status, .terminated)
        XCTAssertNil(here.run.wakeMilliseconds)
    }

    func test_onlyItsParentGivesAChildItsFirstTask() throws {
        here.complete(here.take(), .startChild(far))
        receive(try first(in: here), in: there)
        there.apply(.start(.init(request: .init(workflowID: far), signal: .init(signalName: "go"))))
        there.apply(
            .update(
                request: .init(workflowExecution: .init(workflowID: far), request: .init(meta: .init(updateID: "u")))))
        there.pass(60_000)
        XCTAssertEqual(events("task", of: far), [])
        XCTAssertEqual(
            [here.run, there.run(far)].map { $0.wait(awaitedMessage: nil)?.cause }, [Wait.message, Wait.parent])
        settle()
        XCTAssertEqual(events("task", of: far), ["workflowTaskScheduled"])
    }

    func test_theChildrenOfAParentThatHasEndedFirstGetNoTask() {
        let cancelled = ids(of: there)[1]
        here.complete(here.take(), .startChild(far), startChild(cancelled, .requestCancel))
        reset(to: addResetPoint())
        here.terminate()
        settle()
        for id in [far, cancelled] {
            XCTAssertEqual(there.events(id), ["workflowExecutionStarted", "workflowExecutionTerminated"])
        }
    }

    func test_aLateCopyIsRefusedOnceItsAnswerIsForgotten() throws {
        there.start(far)
        here.complete(here.take(), .signal(to: far))
        let late = try first(in: here)
        settle()
        let forget = ExecutionCommand.forgetAnswers(keys: [late.key], milliseconds: here.now)
        XCTAssertEqual(there.apply(forget), .refused(.outdated))
        there.now += 1
        there.apply(forget)
        there.apply(.forgetAnswers(milliseconds: 5))
        XCTAssertEqual(there.machine.answers.all.count, 0)
        XCTAssertNil(receive(late, in: there))
        XCTAssertEqual(try there.machine.reloaded().answers.watermark, there.now)
        here.complete(here.take(), .signal(to: far))
        XCTAssertNotNil(receive(try first(in: here), in: there, sent: there.now))
        XCTAssertEqual(events("signal", of: far).count, 2)
    }

    func test_aMessageWaitsWhileTooManyAnswersAreStored() throws {
        here.complete(here.take(), startChild(far, .abandon))
        for id in 0..<StoredAnswers.storedAnswerCountMax {
            there.machine.answers.restore(StoredAnswer(key: MessageKey(id: Int64(id)), answer: MessageAnswer()))
        }
        XCTAssertNil(receive(try first(in: here), in: there))
        there.apply(.forgetAnswers(keys: [MessageKey(id: 0)]))
        settle()
        XCTAssertEqual(there.machine.runCount, 1)
    }

    func test_anotherShardStoresNoAnswer() throws {
        here.complete(here.take(), .signal(to: far))
        XCTAssertEqual(here.apply(.receiveMessage(remote: try first(in: here))), .refused(.moved))
        XCTAssertEqual(here.machine.answers.all.count, 0)
    }

    // MARK: - Successors

    func test_atLevel8ASuccessorRepeatsASignal() throws {
        begin(atLevel: 8)
        there.start(far)
        here.complete(here.take(), .signal(to: far), .continued)
        here.pass(1_000)
        here.complete(here.take(), .signal(to: far))
        try settleNewest()
        XCTAssertEqual(events("signal", of: far).count, 2)
        settle()
        XCTAssertEqual(events("signal", of: far).count, 2)
        XCTAssertEqual(events("external"), ["externalWorkflowExecutionSignaled"])
    }

    func test_aSuccessorReusesTheIDOfAChildThatEndsWithItsParent() throws {
        here.complete(here.take(), .startChild(far))
        // The first child's start is in flight at the end of its parent, and the second one's is answered.
        for count in 2...3 {
            here.signal("go")
            here.complete(here.take(), .continued)
            here.pass(1_000)
            here.complete(here.take(), .startChild(far))
            try settleNewest()
            settle()
            XCTAssertEqual(events("child"), ["childWorkflowExecutionStarted"])
            XCTAssertTrue(there.run(far).isRunning)
            XCTAssertEqual(there.machine.runCount, count)
        }
    }

    func test_signalsInARowTravelTogetherAndActOnce() throws {
        there.start(far)
        let names = (0..<OutboxPart.batchedSignalCountMax + 9).map(String.init)
        let commands = (names.map { signal($0, to: far) } + [cancelChild(far), signal("last", to: far)]).map {
            Temporal.Command(attributes: $0)
        }
        here.apply(.completeWorkflowTask(token: here.take(), request: .init(commands: commands)))
        var sizes: [Int] = []
        for _ in 0..<9 {
            guard let batch = here.run.outbox.batches(here.machine.rules).first else { break }
            sizes.append(1 + batch.followers.count)
            // A shorter copy has arrived before.
            receive(try first(in: here), in: there)
            let answer = try XCTUnwrap(receive(batch, in: there))
            XCTAssertEqual(receive(batch, in: there), answer)
            here.apply(.answerMessages(run: here.run.id.index, answers: [answer]))
        }
        XCTAssertEqual(sizes, [OutboxPart.batchedSignalCountMax, 9, 1, 1])
        XCTAssertEqual(arrivedSignals, names + ["last"])
    }

    func test_largeSignalsTravelAlone() {
        let input = [UInt8](repeating: 0, count: OutboxPart.batchedSignalByteCountMax / 2)
        let large = Temporal.Command.Attributes.signalExternalWorkflowExecutionCommandAttributes(
            .init(execution: .init(workflowID: far), signalName: "large", input: input))
        here.complete(here.take(), large, large)
        XCTAssertEqual(here.run.outbox.batches(here.machine.rules).map(\.followers.count), [0])
    }

    func test_signalsKeepTheirOrderOverAnyNumberOfRuns() throws {
        there.start(far)
        let near = ids(of: here)[0]
        here.start(near)
        for number in 0..<40 {
            // Each third run is silent, and each fifth is followed by a new start instead of its successor.
            here.complete(
                here.take(), signal("\(number)", to: number % 3 == 2 ? near : far), number % 5 == 0 ? .done : .continued
            )
            if number % 5 == 0 { here.start(requestID: "start \(number)") }
            here.pass(1_000)
        }
        XCTAssertEqual(here.events(near).count { $0 == "workflowExecutionSignaled" }, 13, "other receivers do not wait")
        for _ in 0..<40 {
            for run in here.machine.cache.runs.reversed() { try settleNewest(or: run) }
            here.pass(0)
        }
        XCTAssertEqual(arrivedSignals, (0..<40).filter { $0 % 3 != 2 }.map(String.init))
        XCTAssertFalse(here.machine.cache.runs.contains { $0.state.hasWorkAfterEnd })
    }

    func test_atLevel8ASuccessorRepeatsOnlyABoundedBacklog() {
        begin(atLevel: 8)
        for count in Array(1...OutboxPart.olderEchoCountMax + 1) + [0] {
            here.complete(here.take(), .signal(to: far), .continued)
            XCTAssertEqual(here.run.outbox.remote.count, count)
            here.pass(1_000)
        }
        let large = Temporal.SignalExternalWorkflowExecutionCommandAttributes(
            execution: .init(workflowID: far), signalName: "large",
            input: [UInt8](repeating: 0, count: OutboxPart.echoByteCountMax))
        here.run.outbox.send(.signal(large), initiatedBy: 1)
        here.complete(here.take(), .continued)
        XCTAssertEqual(here.run.outbox.remote.count, 0)
    }

    // MARK: - Lost messages

    /// One pass of the reconciler for `w`.
    private func reconcile(isGone: Bool = false, isRewound: Bool = false) {
        var command = Partners(of: here.run).questionsAboutChildren
        command.partners = command.partners.compactMap { Partners(of: there.run(far)).answer(as: $0, expiry: 0) }
        if isGone { (command.partners[0].fate, command.partners[0].isRewound) = (.gone, isRewound) }
        XCTAssertTrue(command.changes(here.run, isRewound: false))
        for _ in 0..<2 { here.apply(.settleWaits(command)) }
        settle()
    }

    /// The sender has its answer, but a recovery of the receiver has lost the entry.
    private func loseMessages(of bench: Bench) {
        bench.pass(0)
        for (run, remote) in open(in: bench) {
            bench.apply(.answerMessages(run: run, answers: [MessageAnswer(id: remote.key.id, outcome: .done)]))
        }
    }

    func test_aLostConfirmationAndALostEndAreSentAgain() throws {
        here.complete(here.take(), .startChild(far))
        here.apply(
            .answerMessages(run: here.run.id.index, answers: [try XCTUnwrap(receive(try first(in: here), in: there))]))
        loseMessages(of: here)
        reconcile()
        there.complete(there.take(far), .done)
        loseMessages(of: there)
        XCTAssertEqual(events("child"), [wholeChild[0]])
        reconcile()
        XCTAssertEqual(events("child"), wholeChild)
    }

    func test_aChildThatIsGoneCountsAsTerminatedUnlessItsGroupWasRecovered() {
        here.complete(here.take(), .startChild(far))
        settle()
        here.complete(here.take())
        reconcile(isGone: true, isRewound: true)
        XCTAssertEqual(here.run.wait(awaitedMessage: nil)?.kind, .lost)
        reconcile()
        XCTAssertEqual(here.run.wait(awaitedMessage: nil)?.kind, .child)
        reconcile(isGone: true)
        XCTAssertEqual(events("child"), [wholeChild[0], "childWorkflowExecutionTerminated"])
    }
}
