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

private struct Account: Codable, Hashable {
    var id = 1
    var balance = 0
    enum CodingKeys: CodingKey { case id }
    static func == (one: Self, other: Self) -> Bool { one.id == other.id }
    func hash(into hasher: inout Hasher) { hasher.combine(id) }
}

private struct Offer: Codable { var cents = 1_000, discount: Int? }
private struct RenamedOffer: Codable { var cents = 1_000, discountCents: Int? }

/// Reads the former name, and writes the new one.
private struct MigratedOffer: Codable {
    var cents: Int, discountCents: Int

    init(from decoder: any Decoder) throws {
        let former = try Offer(from: decoder)
        cents = former.cents
        discountCents = try RenamedOffer(from: decoder).discountCents ?? former.discount ?? 0
    }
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
            Set([Account()]), ["a": Account()],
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
            (flaw(Account(balance: 5)), ".value.balance "), (flaw([Account(balance: 5)]), ".value[0].balance "),
            (flaw(Set([Account(balance: 5)])), ".value[…].balance "),
            (flaw(Dog() as Animal), ".value "), (flaw(Double.infinity), ".value:"), (flaw(Decimal.nan), "read back"),
        ] {
            XCTAssertTrue(found?.contains(path) == true, "\(path): \(found ?? "nothing")")
        }
    }

    func test_aDateIsTextThatComesBackEqual() throws {
        func json(_ date: Date) throws -> String {
            String(decoding: try JSON.encode(date).data, as: UTF8.self)
        }
        func date(_ json: String) -> Date? { try? JSON.decode(Date.self, Payload(data: Array(json.utf8))) }
        let newYear = Date(timeIntervalSince1970: 1_798_761_600)
        XCTAssertEqual(try json(newYear), #""2027-01-01T00:00:00Z""#)
        XCTAssertEqual(try json(Date(timeIntervalSince1970: -0.25)), #""1969-12-31T23:59:59.75Z""#)
        XCTAssertEqual([date("820454400"), date(#""2027-01-01T02:00:00.5+02:00""#)], [newYear, newYear + 0.5])
        XCTAssertEqual([date(#""2027-01-01T00:00:00""#), date(#""2027-02-31T00:00:00Z""#)], [nil, nil])
        var random = SeededRandom(seed: 1)
        let drawn = (0..<200).map { _ in Double(random.next() >> 11) / 0x1p53 * 8e9 - 4e9 }
        for seconds in drawn + [-1e-7, 9e11, Date.distantPast.timeIntervalSinceReferenceDate] {
            let original = Date(timeIntervalSinceReferenceDate: seconds)
            XCTAssertEqual(date(try json(original)), original)
        }
    }

    func test_aDecimalIsReadExactlyFromATextOrANumber() throws {
        enum Line: Codable, Equatable { case item(price: Decimal?, at: Date, link: URL, content: Data) }
        func read<Value>(_ type: Value.Type, _ json: String) -> Value? {
            try? JSON.decode(type, Payload(data: Array(json.utf8)))
        }
        let exact = try XCTUnwrap(Decimal(string: "1.123456789012345678"))
        let list = #"[1.123456789012345678, "1.123456789012345678", "-1.50E+3", "0.00"]"#
        XCTAssertEqual(read([Decimal].self, list), [exact, exact, -1_500, 0])
        let line = Line.item(price: exact, at: .distantPast, link: URL(filePath: "/a"), content: Data([255]))
        let json = String(decoding: try JSON.encode([7: [line]]).data, as: UTF8.self)
        let parts = json.split(separator: exact.description)
        XCTAssertEqual(read([Int: [Line]].self, "\(parts[0])\"\(exact)\"\(parts[1])"), [7: [line]])
        let tooLong = "0." + String(repeating: "1", count: 45)
        for text in ["", "NaN", "12 euros", "1,5", "1.", "1e", "1e400", "1e-400", tooLong] {
            XCTAssertNil(read(Decimal.self, "\"\(text)\""), text)
        }
        XCTAssertNil(read([Double].self, #"["1.5"]"#))
    }

    func test_onlyANewRunWritesADateAsText() throws {
        for (level, stored) in [(Version.protocolLevel, #""2001-01-01T00:00:07Z""#), (10, "7")] {
            let workflow = Strict { context in
                _ = try await context.step("when") { Date(timeIntervalSinceReferenceDate: 7) }
                return try await context.next(WorkflowSignal<Int>("go"))
            }
            let (cluster, id) = try TestCluster.running(workflow, level: level)
            XCTAssertEqual(try cluster.run(id).records.first?.value?.data, Array(stored.utf8))
        }
    }

    func test_onlyAKeyThatNothingReadsCountsAsDropped() throws {
        func dropped<Value: Codable>(_ type: Value.Type, _ json: String) throws -> String? {
            let payload = Payload(data: Array(json.utf8))
            return DroppedKeys.first(in: payload, decodedAs: try JSON.decode(type, payload), datesAsText: true)
        }
        let offer = #"{"discount": 0, "cents": 1}"#
        XCTAssertEqual(try dropped(RenamedOffer.self, offer), "discount")
        XCTAssertEqual(try dropped([String: [RenamedOffer]].self, #"{"a": [{"cents": 1}, \#(offer)]}"#), "a.discount")
        XCTAssertNil(try dropped(Offer.self, offer))
        XCTAssertNil(try dropped(MigratedOffer.self, offer))
        XCTAssertNil(try dropped(RenamedOffer.self, #"{"cents": 1, "discount": null}"#))
    }

    func test_aRenamedPropertyStallsItsRunUntilTheRollback() throws {
        let before: Code = { context in
            let offer = try await context.step("quote") { Offer(discount: 200) }
            return try await context.next(WorkflowSignal<Int>("go")) - (offer.discount ?? 0)
        }
        let after: Code = { context in
            let offer = try await context.step("quote") { RenamedOffer(discountCents: 200) }
            return try await context.next(WorkflowSignal<Int>("go")) - (offer.discountCents ?? 0)
        }
        let (cluster, id) = try TestCluster.running(Strict(code: before))
        try cluster.deploy(.of(isStrict: true, after), for: id)
        cluster.signal("go", "1000")
        cluster.run()
        let reason = try cluster.run(id).stalled
        XCTAssertTrue(reason.contains(#"RenamedOffer drops the key "discount""#), reason)
        try cluster.deploy(.of(isStrict: true, before), for: id)
        cluster.run()
        XCTAssertEqual(try cluster.outcome(id), "completed 800")
    }

    func test_anUnfitInputWaitsForCodeThatTakesIt() throws {
        let cluster = TestCluster(registry: .of(isStrict: true) { _ in 0 })
        let id = try cluster.startRun("code", #""text""#)
        cluster.run()
        XCTAssertEqual(try cluster.run(id).status, .running)
        XCTAssertEqual(cluster[1].troubles.values.map { $0.message.hasPrefix("the input does not fit") }, [true])
        var registry = WorkflowRegistry()
        registry.register("code") { (_: WorkflowContext, text: String) async throws -> Int in text.count }
        try cluster.deploy(registry, for: id)
        cluster.run()
        XCTAssertEqual(try cluster.outcome(id), "completed 4")
    }

    func test_aRunThatItsNodeCannotTakeIsCancelledAtOnceUnlessAStepMayHaveBegun() throws {
        for (type, mayHaveBegun) in [("code", false), ("unknown", false), ("code", true), ("unknown", true)] {
            let cluster = TestCluster(registry: .of(isStrict: true) { _ in 0 }, level: Version.contractLevel)
            let id = try cluster.startRun(type, #""text""#)
            if mayHaveBegun { try cluster.deploy(cluster.registry, for: id) }
            cluster.run()
            cluster.cancel()
            cluster.run()
            XCTAssertEqual(try cluster.run(id).status, mayHaveBegun ? .running : .cancelled, type)
        }
    }

    func test_whereAttemptsAreStored_onlyAStepThatHasBegunKeepsSuchARunFromItsCancellation() throws {
        for (type, hasBegun) in [("code", false), ("unknown", false), ("code", true), ("unknown", true)] {
            var registry = WorkflowRegistry()
            registry.register(type) { (context: WorkflowContext, _: String) in
                try await context.step("slow") { try await context.pause(for: .seconds(60)) }
            }
            let cluster = TestCluster(registry: registry)
            let id = try cluster.startRun(type, #""text""#)
            if hasBegun { cluster.run(until: .seconds(1)) }
            try cluster.deploy(.of(isStrict: true) { _ in 0 }, for: id)
            cluster.run()
            cluster.cancel()
            cluster.run()
            XCTAssertEqual(try cluster.run(id).status, hasBegun ? .running : .cancelled, type)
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

    func test_inAFormerRunASignalThatNeverFittedStaysAsideAndDoesNotProlongTheWait() throws {
        let (cluster, id) = try TestCluster.running(
            Lenient { try await $0.next(WorkflowSignal<Int>("go"), within: .seconds(10)) ?? -1 },
            level: Version.applicationsLevel, until: 0)
        cluster.clock.advance(to: .seconds(6))
        cluster.signal("go", #""yes""#)
        cluster.run(until: .seconds(6))
        try cluster.deploy(
            .of(isStrict: false) { try await $0.next(WorkflowSignal<String>("go"), within: .seconds(10))?.count ?? -1 },
            for: id)
        cluster.run(until: .seconds(10))
        XCTAssertEqual(try cluster.outcome(id), "completed -1")
    }

    func test_anInputFailsAFormerRunOnlyIfNoOwnerCanHaveReadIt() throws {
        for isUnexecuted in [false, true] {
            let cluster = TestCluster(registry: .of(isStrict: false) { _ in 0 }, level: 10)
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
