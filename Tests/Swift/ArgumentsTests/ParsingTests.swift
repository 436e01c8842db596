import RaftoralArguments
import RaftoralBase
import XCTest

final class ParsingTests: XCTestCase {
    func testAllSpellingsOfFlagsMeanTheSame() throws {
        let lines = [
            "serve --bootstrap --address x=y --node-id 2", "-b --listen=x=y -n=2", "-ba x=y -n 2", "-anb x=y 2",
            "-a other -bb -a x=y -n 2 --",
        ]
        for line in lines {
            let serve = try parse(Serve.self, line)
            XCTAssertTrue(serve.bootstrap && serve.address == "x=y" && serve.node == 2, line)
        }
    }

    func testAbsentFlagsHaveTheirDefaults() throws {
        let start = try parse(Start.self, "task start one")
        XCTAssertTrue(start.note == nil && start.parentID == nil && start.pause == nil && start.wait)
        XCTAssertEqual(start.role, ["reader"])
        XCTAssertEqual(start.connection.patience.timeout, 15)
    }

    func testRepeatedValuesReplaceTheDefaultAndTheLastNegationCounts() throws {
        let start = try parse(
            Start.self, "job start --role a one --role b --pause --no-pause --no-wait --parent-id abc")
        XCTAssertEqual(start.role, ["a", "b"])
        XCTAssertTrue(start.pause == false && !start.wait && start.parentID == 3)
    }

    func testValuesMayBeginWithADash() throws {
        let start = try parse(Start.self, "job start --arg -1 --arg --help --role=-x - -- --wait")
        XCTAssertEqual(start.arg + start.role + [start.name, start.note], ["-1", "--help", "-x", "-", "--wait"])
    }

    func testUnrecognizedWordsKeepTheirOrder() throws {
        let pass = try parse(Pass.self, "job pass a --b=c -o json -5h -xy -- -o")
        XCTAssertEqual(pass.words, ["a", "--b=c", "-5h", "-xy", "--", "-o"])
        XCTAssertEqual(pass.output, "json")
    }

    func testChangingACopyLeavesTheOriginalAlone() throws {
        let start = try parse(Start.self, "job start one --token-file a")
        var copy = start
        copy.connection.tokenFile = nil
        XCTAssertEqual([start.connection.tokenFile, copy.connection.tokenFile], ["a", nil])
    }

    func testAMistakeIsNamedAndExitsWith64() throws {
        let mistakes = [
            "-b": "Missing expected argument '--address <address>'",
            "--adress x": "Did you mean '--address'?",
            "-a": "Missing value for '-a <address>'",
            "--address= -b": "Missing value",
            "-a -5": "Write --option=-5",
            "-path x": "Unknown option '-path'",
            "-a x -bz": "Unknown option '-bz'",
            "-a x --bootstrap=false": "takes no value",
            "-a x -n 70000": "from 0 to 65535",
            "strat": "Is it 'tool job start'?",
            "job nothing": "The commands are start, pass.",
            "job start a b c": "Unexpected argument 'c'",
            "job start a --timeout 0": "--timeout is from 1.",
            "job start a --version 1 --timeout 0": "--timeout is from 1.",
            "--generate-completion-script csh": "bash, zsh or fish",
        ]
        for (line, expected) in mistakes {
            let text = try printed(line, code: .usage)
            XCTAssertTrue(text.contains(expected), text)
        }
        XCTAssertEqual(try printed("-a x", code: ExitCode(7)), "")
    }

    func testACheckFindsEveryMistake() throws {
        let line = try invocation("serve --frob 1 -n x -n 0")
        XCTAssertEqual(line.mistakes.count, 2)
        XCTAssertEqual(try line.checkedCommand(standIns: ["address": "x"]).broken, ["first rule", "second rule"])
    }

    func testRandomWordsNeverTrapOrReachTheTerminalUnescaped() {
        let pieces = ["-", "--", "=", "a", "b", "h", "5", "arg", "address", "\u{1B}", "\u{301}", "世", "", "help"]
        var random = SeededRandom(seed: 1)
        for command in [[], ["job"], ["job", "start"], ["job", "pass"], ["help"]] {
            for count in 0..<400 {
                let words = (0..<count % 4).map { _ in pieces.shuffled(using: &random).prefix(1 + count % 3).joined() }
                let text = Invocation(command + words, root: Tool.self).run().lines.joined()
                XCTAssertFalse(text.utf8.contains(0x1B), "\(words)")
            }
        }
    }
}
