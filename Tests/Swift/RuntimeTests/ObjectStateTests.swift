import Foundation
import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel
import XCTest

@testable import RaftoralRuntime

private protocol Sample: Codable, Sendable, Equatable {
    init()
    static var retired: [String] { get }
}

extension Sample { static var retired: [String] { [] } }

private enum Class<State: Sample>: ObjectClass {
    static var taskQueue: String { "q" }
    static var initialState: State { State() }
    static var retiredProperties: [String] { State.retired }
}

private struct First: Sample { var cents = 0 }

private struct Second: Sample {
    var cents = 0
    var tier = "basic"
    var limit: Int? = 100
}

private struct Renamed: Sample { var balance = 0 }
private struct RenamedOptional: Sample { var balance: Int? }

private struct Retiring: Sample {
    static let retired = ["cents"]
    var balance = 0
}

/// Reads the former name itself.
private struct Migrating: Sample {
    private enum Former: CodingKey { case cents, balance }

    var balance = 0

    init() {}

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: Former.self)
        balance =
            try container.decodeIfPresent(Int.self, forKey: .balance) ?? container.decode(Int.self, forKey: .cents)
    }
}

private struct Nested: Sample { var inner = First() }
extension [String: Int]: Sample {}

/// States that other code has stored, and the digests of inputs.
final class ObjectStateTests: XCTestCase {
    /// What a call stores that has made this change.
    private func stored<State: Sample>(_ json: String?, as _: State.Type, _ change: (inout State) -> Void = { _ in })
        throws
        -> String
    {
        let read = try TypedState<Class<State>>(json.map { Payload(data: Array($0.utf8)) }, losesNothing: true)
        var state = read.value
        change(&state)
        let payload = read.payload(of: state, encoded: try JSON.encode(state), keepsUnknown: true)
        return String(decoding: payload.data, as: UTF8.self)
    }

    private func expectRefusal<State: Sample>(_ json: String, as type: State.Type, _ part: String, line: UInt = #line) {
        XCTAssertThrowsError(try stored(json, as: type), line: line) {
            XCTAssertTrue(JSON.explain($0).contains(part), "\($0)", line: line)
        }
    }

    func testANewPropertyIsSafeInBothDirections() throws {
        let new = try stored(#"{"cents":5}"#, as: Second.self)
        XCTAssertEqual(new, #"{"cents":5,"tier":"basic","limit":null}"#)
        let old = try stored(new, as: First.self) { $0.cents += 1 }
        XCTAssertEqual(old, #"{"cents":6,"tier":"basic","limit":null}"#)
        XCTAssertEqual(try stored(old, as: Second.self), old)
        XCTAssertEqual(try stored(nil, as: Second.self), #"{"cents":0,"limit":100,"tier":"basic"}"#)
    }

    func testUnknownPropertiesKeepTheirBytes() throws {
        let other = #" "a\"}" : {"b": [1e400, "],\\"]}, "big": 123456789012345678901234567890123456789012345"#
        XCTAssertEqual(try stored("{\(other),\"cents\":1}", as: First.self), "{\"cents\":1,\(other)}")
    }

    func testAStateThatWouldLoseAValueDoesNotFit() throws {
        expectRefusal(#"{"cents":5}"#, as: Renamed.self, #"has "cents" and lacks "balance""#)
        expectRefusal(#"{"cents":5}"#, as: RenamedOptional.self, #"has "cents" and lacks "balance""#)
        expectRefusal(#"{"inner":{"cents":5,"tier":"gold"}}"#, as: Nested.self, "drops the key \"inner.tier\"")
        expectRefusal(#"{"cents":"five"}"#, as: First.self, "expected Int at cents")
        expectRefusal("[5]", as: First.self, "expected")
        XCTAssertEqual(try stored(#"{"cents":5}"#, as: Retiring.self), #"{"balance":0}"#)
        XCTAssertEqual(try stored(#"{"cents":5}"#, as: Migrating.self), #"{"balance":5}"#)
        XCTAssertEqual(try stored(#"{"a":1,"b":2}"#, as: [String: Int].self) { $0["a"] = nil }, #"{"b":2}"#)
    }

    func testTheIDAndTheHeaderOfACallHaveLimits() throws {
        let object = ObjectID(className: "C", key: "k")
        func request(idByteCount: Int) throws -> CallRequest {
            let id = String(repeating: "x", count: idByteCount - object.workflowID(ofCall: "").utf8.count)
            return try CallRequest(object, "m", on: "q", version: 0, [], id: id, StartOptions())
        }
        XCTAssertEqual(try request(idByteCount: 1_000).chosenID?.utf8.count, 1_000)
        XCTAssertThrowsError(try request(idByteCount: 1_001))
        var call = Command.Delegation(run: RunID(group: 1, index: 1), header: Array(repeating: 0, count: 64 << 10))
        try WorkflowLimits().checkValues(of: call)
        call.header.append(0)
        XCTAssertThrowsError(try WorkflowLimits().checkValues(of: call))
    }

    private func digest<Input: Sendable>(_ input: Input, salt: String = "") throws -> String {
        let request = try CallRequest(
            Class<First>.Method<Input, Void>("m"), key: "k", input, id: nil, StartOptions())
        return request.digest(of: try request.arguments(), salt: salt)
    }

    func testADigestLeavesOutOnlyTheOrderOfSetsAndDictionaries() throws {
        enum Party: String, Codable { case ada, bob }
        struct Payout: Codable {
            var tags = Set((1...20).shuffled())
            var route = [1, 2]
            var cents: [Party: Int] = [.ada: 1, .bob: 2]
            var groups: Set<[Int]> = [[1, 2], [3]]
        }
        enum Later {
            struct Payout: Codable {
                var note: String?
                var groups: Set<[Int]>? = [[3], [1, 2]]
                var cents: [Party: Int] = [.bob: 2, .ada: 1]
                var route = [1, 2]
                var tags = Set(1...20)
            }
        }
        XCTAssertEqual(Set(try (1...10).map { _ in try digest(Payout()) }), [try digest(Later.Payout())])
        let others = try [
            Payout(), Payout(route: [2, 1]), Payout(cents: [.ada: 2, .bob: 1]), Payout(groups: [[2, 1], [3]]),
            Payout(tags: [1, 2]),
        ].map { try digest($0) }
        XCTAssertEqual(Set(others).count, others.count)
        XCTAssertNotEqual(try digest([Set([1, 2]), [3]]), try digest([Set([3]), [1, 2]]))
    }

    func testADigestFollowsTheGivenValuesAndTheSalt() throws {
        XCTAssertEqual(try digest(5), try digest((5, Int?.none)))
        XCTAssertEqual(try digest(()), try digest(RenamedOptional?.none))
        XCTAssertEqual(Set(try (1...10).map { _ in try digest(["tags": Set((1...20).shuffled())]) }).count, 1)
        let others = try [
            digest([1, 2]), digest([2, 1]), digest((1, 2)), digest([1, 2], salt: "s"), digest(Set([1, 3])),
        ]
        XCTAssertEqual(Set(others).count, others.count)
        XCTAssertThrowsError(try digest(Never.self))
    }
}
