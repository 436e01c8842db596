import RaftoralBase
import XCTest

@testable import RaftoralFeatures

final class StateEditTests: XCTestCase {
    private func edit(_ old: String, _ new: String, notes: String = "") throws -> StateEdit {
        try StateEdit(from: Array(old.utf8), notes: Array(notes.utf8), to: Array(new.utf8))
    }

    private func changes(_ old: String, _ new: String) throws -> [String] {
        try edit(old, new).changes.map { "\($0.path): \($0.before) > \($0.after)" }
    }

    private func notes(_ old: String, _ new: String, _ notes: String) throws -> String {
        String(decoding: try edit(old, new, notes: notes).notes, as: UTF8.self)
    }

    func testOnlyValuesAndTheirOrderCountAsChanges() throws {
        XCTAssertEqual(try changes(#"{"é":[1,"a/"]}"#, #" { "\u00e9": [ 1, "a\/" ] } "#), [])
        XCTAssertEqual(try changes("[1,2,1,3]", "[2,1,4,3]").count, 3)
        XCTAssertEqual(try changes("[0,1,2,0]", "[1,2,0]"), ["state[0]: 0 > "])
        XCTAssertEqual(try changes(#"{"a b":{"c":1}}"#, #"{"a b":{"c":1.0}}"#), [#"state["a b"].c: 1 > 1.0"#])
        XCTAssertEqual(try changes(#"{"a":1}"#, #"{"b":1}"#), ["state.a: 1 > ", "state.b:  > 1"])
        XCTAssertEqual(try changes(#"{"a":1,"b":2}"#, #"{"b":2,"a":1}"#), [#"state: {"a":1,"b":2} > {"b":2,"a":1}"#])
        let many = try edit("[]", "\(Array(0..<150))")
        XCTAssertEqual([many.changes.count, many.changeCount], [100, 150])
    }

    func testPathsFollowTheirPartsThroughRemovalsAndRenames() throws {
        let (one, two) = (#""2030-01-01T00:00:00Z""#, #""2030-01-02T00:00:00Z""#)
        XCTAssertEqual(
            try notes(
                #"{"a":[{"t":\#(one)},{"t":\#(two)}],"b":[\#(one),\#(two)],"n":"5"}"#,
                #"{"a":[{"t":\#(two)}],"c":[\#(one),\#(two)],"n":"6"}"#,
                #"{"forms":[[["n"],"bigint"]],"dates":[["a",[0,2],"t"],["b",[0,2]]],"declared":[["a"]]}"#),
            #"{"forms":[[["n"],"bigint"]],"dates":[["a",0,"t"],["c",[0,2]]],"declared":[["a"]]}"#)
        XCTAssertEqual(
            try notes("[[1,\(one)]]", "[[1,\(two)]]", #"{"forms":[[[],"type","Map"]],"dates":[[0,1]]}"#),
            #"{"forms":[[[],"type","Map"]],"dates":[[0,1]]}"#)
        XCTAssertThrowsError(try edit(one, #""soon""#, notes: #"{"dates":[[]]}"#))
    }

    func testAPartThatLosesItsTypeIsNamed() throws {
        let changed = try edit("[null]", "[5]", notes: #"{"forms":[[[0],"undefined"]]}"#)
        XCTAssertEqual(String(decoding: changed.notes, as: UTF8.self), #"{"forms":[]}"#)
        XCTAssertEqual(changed.warnings, ["state[0] becomes plain JSON. It was stored as undefined."])
    }

    func testMalformedNotesNeitherTrapNorGrow() throws {
        for notes in [
            #"{"shapes":[[],["record"],["dict",5],["inexact",3],["serialized",1,99]],"root":3}"#,
            #"{"shapes":[["json"],["record",-7,[9,9,9],[1e99],"x"]],"root":1,"forms":[[],5,[[[3,-1]],7]]}"#,
            #"{"root":-1,"dates":[["a",[-5,9223372036854775807],"x"]]}"#,
        ] {
            XCTAssertEqual(try edit(#"{"a":[1],"b":2}"#, #"{"a":[2],"c":3}"#, notes: notes).changeCount, 3)
        }
        let ranges = Array(repeating: "[[0,9999]]", count: 2_000).joined(separator: ",")
        XCTAssertThrowsError(try edit("\(Array(0..<1_000))", "[]", notes: #"{"dates":[\#(ranges)]}"#))
    }
}
