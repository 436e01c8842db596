import RaftoralArguments
import XCTest

final class HelpTests: XCTestCase {
    func testHelpIsAboutTheCommandThatWouldRun() throws {
        let usages = [
            "--help": "tool <subcommand>", "-help": "tool <subcommand>", "help": "tool <subcommand>",
            "-bh": "tool serve [<options>] --address <address>", "task": "tool job <subcommand>",
            "help job start": "tool job start [<options>] <name> [<note>]", "job pass x --help": "tool job pass",
        ]
        for (line, usage) in usages {
            XCTAssertTrue(try printed(line, code: .success).contains("USAGE: " + usage), line)
        }
        XCTAssertEqual(try printed("job --version", code: .success), "1.2.3")
    }

    func testOwnOptionsComeBeforeCommonOnes() throws {
        let help = try printed("job start -h", code: .success)
        let titles = help.split(separator: "\n").filter { $0.hasSuffix(":") && !$0.hasPrefix(" ") }
        XCTAssertEqual(titles, ["ARGUMENTS:", "OPTIONS:", "COMMON OPTIONS:", "WAITING:"])
        XCTAssertTrue(help.contains("  --wait/--no-wait        Wait. (default: --wait)"), help)
    }

    func testAHiddenFlagIsListedOnlyOnRequest() throws {
        XCTAssertFalse(try printed("job start --help", code: .success).contains("--force"))
        XCTAssertTrue(try printed("job start --help-hidden", code: .success).contains("--force"))
    }
}
