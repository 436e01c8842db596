import Foundation
import RaftoralBase
import RaftoralModel
import RaftoralTelemetry
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

private struct Quote: Codable {
    var cents = 1
    var discount = 0
    enum CodingKeys: CodingKey { case cents }
}

private struct Holder<Value: Codable>: Codable { var value: Value }
extension Holder: Sendable where Value: Sendable {}

private enum Choice: Codable {
    case none, other
    case some(Quote, name: String)
}

private class Animal: Codable { var legCount = 4 }
private final class Dog: Animal {}

final class ValueTests: XCTestCase {
    private func flaw(_ value: some Codable) -> String? {
        do { _ = try ValueEncoder.encodeExactly(Holder(value: value)) } catch { return error.description }
        return nil
    }

    func test_ordinaryValuesComeBack() throws {
        let values: [any Codable] = [
            URL(fileURLWithPath: "out/a.pdf"), Date(), UUID(), Data([0, 255]), try XCTUnwrap(Decimal(string: "19.990")),
            URL(string: "http://127.0.0.1/a?b"), 0.1 + 0.2,
            Float(0.1), UInt64.max, Set(1...50), Duration.milliseconds(5), 1...3, TimeZone.gmt, Choice.other, Animal(),
            Choice.some(Quote(), name: "é"), [Quote(), nil], ["a": nil, "b": Quote()],
            Dictionary(uniqueKeysWithValues: (1...50).map { _ in (UUID(), [Quote()]) }),
        ]
        for value in values { XCTAssertNil(flaw(value), "\(value)") }
    }

    func test_aChangeIsNamedByItsPath() {
        let lossy = Quote(discount: 3)
        for (found, path) in [
            (flaw(lossy), ".value.discount "), (flaw([Quote(), lossy]), ".value[1].discount "),
            (flaw(["secret": lossy]), ".value[…].discount "),
            (flaw(Choice.some(lossy, name: "")), ".value.some.0.discount "), (flaw(String??.some(nil)), ".value "),
            (flaw(Dog() as Animal), ".value "), (flaw(Double.infinity), ".value:"), (flaw(Decimal.nan), "read back"),
        ] {
            XCTAssertTrue(found?.contains(path) == true, "\(path): \(found ?? "nothing")")
        }
    }

    func test_otherRunsLogAChangeOnceAmongTheFirstValues() throws {
        for (equalCount, lineCount) in [
            (ChangedValues.comparedValueCountMax - 2, 1), (ChangedValues.comparedValueCountMax, 0),
        ] {
            let lines = Ledger()
            let logger = RaftoralLogger { lines.record("\($0.metadata)") }
            let encoder = ValueEncoder(isStrict: false, checksResults: true, changes: ChangedValues(logger: logger))
            for index in 0..<equalCount + 2 {
                _ = try encoder.encode(result: Quote(discount: index < equalCount ? 0 : 1))
            }
            XCTAssertEqual(lines.all.count { $0.contains("Quote.discount") }, lineCount)
        }
    }

    func test_aResultThatCannotBeStoredPausesItsStepWhateverItChooses() throws {
        let ledger = Ledger()
        let (cluster, id) = try TestCluster.running(
            Lenient { context in
                let weight = try await context.step("ship", retry: .for(.seconds(5)).onMaxAttempts(.fail)) {
                    ledger.record("ship")
                    return Double.infinity
                }
                return Int(weight)
            })
        try cluster.restartOwner(of: id)
        XCTAssertEqual(cluster[1].machine.run(id.index)?.swift.stallReason.hasPrefix(#"step "ship" has acted"#), true)
        XCTAssertEqual(cluster.pausedSteps(id).map { $0.isOutcomeUnknown && $0.isSingleAttempt }, [true])
        try cluster.answer(in: id, .complete, result: "7")
        XCTAssertEqual([try cluster.outcome(id)] + ledger.all, ["completed 7", "ship"])
    }

    func test_aSignalThatNeverFittedStaysAsideAndDoesNotProlongTheWait() throws {
        let (cluster, id) = try TestCluster.running(
            Lenient { try await $0.next(WorkflowSignal<Int>("go"), within: .seconds(10)) ?? -1 }, until: 0)
        cluster.clock.advance(to: .seconds(6))
        cluster.signal("go", #""yes""#)
        cluster.run(until: .seconds(6))
        try cluster.deploy(
            .of(isStrict: false) { try await $0.next(WorkflowSignal<String>("go"), within: .seconds(10))?.count ?? -1 },
            for: id)
        cluster.run(until: .seconds(10))
        XCTAssertEqual(try cluster.outcome(id), "completed -1")
    }

    func test_anInputFailsItsRunOnlyIfNoOwnerCanHaveReadIt() throws {
        for isUnexecuted in [false, true] {
            let cluster = TestCluster(registry: .of(isStrict: false) { _ in 0 })
            cluster.crash(1)
            let id = try cluster.startRun("code", #""text""#)
            cluster.apply(
                .ownerChange(
                    .init(
                        run: id, oldOwner: 1, newOwner: 2, newOwnerIncarnation: 1, epoch: 1, isUnexecuted: isUnexecuted)
                ))
            cluster.run()
            XCTAssertEqual(try cluster.run(id).status, isUnexecuted ? .failed : .running)
            XCTAssertEqual(try cluster.run(id).stalled.isEmpty, isUnexecuted)
        }
    }

    func test_aRecordedErrorThatNoLongerDecodesStalls() throws {
        let code: Code = { context in
            try? await context.step("charge") { () throws -> Void in throw Declined() }
            return try await context.next(WorkflowSignal<Int>("go"))
        }
        let (cluster, id) = try TestCluster.running(Strict(code: code))
        try cluster.deploy(.of(isStrict: false, code), for: id)
        cluster.run()
        XCTAssertTrue(try cluster.run(id).stalled.hasSuffix("its error is no `Failure` of the workflow"))
    }
}
