import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Two shards of one namespace. The tests carry the messages, so that they can repeat and delay them.
class TwoShardsTestCase: XCTestCase {
    /// This shard has the workflow `w`, and the other one has `far`.
    var here = Bench()
    var there = Bench()
    var far: String { ids(of: there)[0] }

    override func setUp() { begin(atLevel: Version.protocolLevel) }

    func begin(atLevel level: UInt32) {
        (here, there) = (Bench(level: level), Bench(level: level))
        let hash = StableHash.workflow("w", in: defaultNamespace)
        for range in HashRange.parts(2) {
            (range.contains(hash) ? here : there).machine.namespaces.standard.record.hashRange = range
        }
        here.start()
    }

    func ids(of bench: Bench) -> [String] {
        (0..<40).map { "id-\($0)" }.filter { bench.machine.namespaces.standard.owns(id: $0) }
    }

    func open(in bench: Bench) -> [(run: LogIndex, remote: RemoteMessage)] {
        bench.machine.cache.runs.flatMap { run in run.outbox.sendable.map { (run.id.index, $0) } }
    }

    func first(in bench: Bench) throws -> RemoteMessage { try XCTUnwrap(open(in: bench).first).remote }

    @discardableResult
    func receive(_ remote: RemoteMessage, in bench: Bench, sent: Int64 = 1_000_000) -> MessageAnswer? {
        let result = bench.apply(.receiveMessage(remote: remote, sentMilliseconds: sent))
        if case .answered(let answer) = result { return answer } else { return nil }
    }

    /// Each message and each answer arrives twice.
    func settle(line: UInt = #line) {
        for _ in 0..<16 {
            for (from, to) in [(there, here), (here, there)] {
                from.pass(0)
                for (run, remote) in open(in: from) {
                    guard let answer = receive(remote, in: to) else { continue }
                    XCTAssertEqual(receive(remote, in: to), answer, line: line)
                    for _ in 0..<2 { from.apply(.answerMessages(run: run, answers: [answer])) }
                }
            }
        }
        XCTAssertEqual(open(in: here).count + open(in: there).count, 0, line: line)
    }

    func events(_ word: String, of id: String = "w") -> [String] {
        (id == "w" ? here : there).events(id).filter { $0.lowercased().contains(word) && !$0.hasSuffix("Initiated") }
    }

    /// Completes a further workflow task of `w`, and returns the id of that event.
    func addResetPoint() -> Int64 {
        here.signal("go")
        here.complete(here.take())
        return here.run.history.count
    }

    func reset(to eventID: Int64, of base: String = "", as runID: String = "reset") {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w", runID: base), workflowTaskFinishEventID: eventID, requestID: runID
        )
        here.apply(.reset(.init(runID: runID, request: request)))
        XCTAssertEqual(here.run.state.runID, runID)
    }

    func cancelChild(_ id: String) -> Temporal.Command.Attributes {
        .requestCancelExternalWorkflowExecutionCommandAttributes(.init(workflowID: id, childWorkflowOnly: true))
    }

    func startChild(_ id: String, _ policy: Temporal.ParentClosePolicy) -> Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: "child"), parentClosePolicy: policy))
    }

    let wholeChild = ["childWorkflowExecutionStarted", "childWorkflowExecutionCompleted"]

    /// Carries only the messages of the newest run of `w`.
    func settleNewest(or other: Execution? = nil) throws {
        let run = other ?? here.run
        for _ in 0..<8 {
            guard let remote = run.outbox.sendable.first else { return }
            let answer = try XCTUnwrap(receive(remote, in: there))
            here.apply(.answerMessages(run: run.id.index, answers: [answer]))
        }
    }

    func signal(_ name: String, to id: String) -> Temporal.Command.Attributes {
        .signalExternalWorkflowExecutionCommandAttributes(.init(execution: .init(workflowID: id), signalName: name))
    }

    var arrivedSignals: [String] {
        let history = there.run(far).history
        return (1...history.count).compactMap {
            if case .workflowExecutionSignaledEventAttributes(let signal)? = history[$0] {
                signal.signalName
            } else {
                nil
            }
        }
    }
}
