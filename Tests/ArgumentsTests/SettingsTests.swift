import RaftoralArguments
import XCTest

final class SettingsTests: XCTestCase {
    func testAFlagBeatsTheEnvironmentWhichBeatsTheFile() throws {
        let start = try parse(
            Start.self, "--config f job start one --role flag", ["RAFTORAL_ROLE": "variable", "RAFTORAL_TIMEOUT": "2"],
            file: "role = file\ntimeout = 3\narg = a, b")
        XCTAssertEqual(start.role + start.arg, ["flag", "a", "b"])
        XCTAssertEqual(start.connection.patience.timeout, 2)
    }

    func testASettingSelectsEitherFormOfANegatableFlag() throws {
        for (line, expected) in ["pause = on": true, "pause = off": false, "no-pause = 1": false, "no-pause = 0": true]
        {
            XCTAssertEqual(try parse(Start.self, "job start one --config f", file: line).pause, expected, line)
        }
        XCTAssertEqual(try parse(Start.self, "job start one --no-pause", ["RAFTORAL_PAUSE": "true"]).pause, false)
    }

    func testAValueThatLooksLikeAFlagOverridesNoSetting() throws {
        XCTAssertEqual(try parse(Start.self, "job start one --arg --role", ["RAFTORAL_ROLE": "a"]).role, ["a"])
    }

    func testAnEmptyItemOfAListIsRefused() throws {
        let texts = try invocation("job start one two", ["RAFTORAL_ROLE": "a, ,"]).settings.mistakes.texts
        XCTAssertEqual(texts, ["RAFTORAL_ROLE: a value between commas is missing."])
    }

    func testAFlagForOneCommandIsNoSetting() throws {
        XCTAssertFalse(try parse(Start.self, "job start one", ["RAFTORAL_FORCE": "true"]).force)
    }

    func testAWrongValueNamesItsSourceButDoesNotHinderHelp() throws {
        let environment = ["RAFTORAL_TIMEOUT": "soon"]
        XCTAssertEqual(
            try invocation("job start one", environment).run().lines.last, "  • --timeout is set by RAFTORAL_TIMEOUT.")
        XCTAssertEqual(try invocation("job start -h", environment).run().code, .success)
    }
}
