import RaftoralBase
import RaftoralTransport
import XCTest

@testable import RaftoralRouter

final class AnswerGateTests: XCTestCase {
    private final class TestLease: Lease {
        let isSwitching = false
        let (isInForce, isStopped) = (true, false)
        let expectedUntil: Nanoseconds = 0
        var problem: String? = "no lease"

        func admitsAnswer(isAcknowledgement: Bool) -> Bool { problem == nil }
    }

    private let (clock, lease) = (TestClock(), TestLease())
    private lazy var gate = AnswerGate(clock: clock, patience: .seconds(10))
    private var abandoned: [[UInt8]] = []

    override func setUp() { gate.lease = lease }

    private func answer(_ body: (any ServiceCall) -> Void) -> TestCall {
        let call = TestCall()
        body(gate.guarding(call, acknowledges: true) { [unowned self] in abandoned.append($0) })
        return call
    }

    private func codes(_ call: TestCall) -> [GRPCCode] {
        call.answers.map { if case .failure(let status) = $0 { status.code } else { .ok } }
    }

    func testWhatTellsOfTheStateWaitsForTheLease() {
        let calls = [
            answer { $0.respond([1]) }, answer { $0.fail(.notFound, "") }, answer { $0.fail(.unavailable, "") },
        ]
        gate.tick()
        XCTAssertEqual(calls.map(codes), [[], [], [.unavailable]])
        lease.problem = nil
        gate.tick()
        XCTAssertEqual(calls.map(codes), [[.ok], [.notFound], [.unavailable]])
        XCTAssertEqual(abandoned, [])
    }

    func testATaskThatReachesNoWorkerIsGivenBack() {
        let late = answer { $0.respond([1]) }
        clock.pass(.seconds(10))
        answer { $0.respond([2]) }.cancel()
        gate.tick()
        XCTAssertEqual(codes(late), [.unavailable])
        lease.problem = nil
        gate.tick()
        XCTAssertEqual(abandoned, [[1], [2]])
    }

    func testHeldAnswersAreBoundedAndEndWithTheNode() {
        let large = answer { $0.respond([UInt8](repeating: 0, count: AnswerGate.heldAnswerByteCountMax)) }
        XCTAssertEqual(codes(answer { $0.respond([1]) }), [.unavailable])
        for _ in 1..<AnswerGate.heldAnswerCountMax { XCTAssertEqual(codes(answer { $0.respond([]) }), []) }
        XCTAssertEqual(codes(answer { $0.respond([]) }), [.unavailable])
        gate.close()
        XCTAssertEqual(codes(large), [.unavailable])
    }
}
