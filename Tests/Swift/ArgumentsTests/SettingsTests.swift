import RaftoralArguments
import XCTest

/// It calls no cluster, so each of its flags is a setting.
private struct Local: ProgramCommand {
    static let info = CommandInfo(name: "local", summary: "Work here.")
    @Include var patience: Patience
    @Option(allowsDash: true, help: "Input.") var arg: [String] = []
    @Option(help: "Roles.") var role = ["reader"]
    @Flag(help: "Pause.") var pause: Bool?

    func run() {}
}

private struct Client: ProgramCommand {
    static let info = CommandInfo(name: "client", summary: "Call a cluster.", requiredFlags: ["reason"])
    @Include var connection: Connection
    @Option("--build --build-id", help: "Build.") var build: String
    @Option(help: "Why.") var reason = ""
    @Option(help: "When.") var cron = ""

    func run() {}
}

final class SettingsTests: XCTestCase {
    private func read(_ root: any NamedCommand.Type, _ line: String, _ environment: [String: String], file: String = "")
        throws -> Invocation
    {
        let sources = SettingSources(environment: environment) { _, _ in file }
        return try Invocation(line.split(separator: " ").map(String.init), root: root, sources: sources)
    }

    private func local(_ line: String, _ environment: [String: String] = [:], file: String = "") throws -> Local {
        try XCTUnwrap(read(Local.self, line, environment, file: file).validatedCommand() as? Local)
    }

    func testAFlagBeatsTheEnvironmentWhichBeatsTheFile() throws {
        let command = try local(
            "--config f --role flag", ["RAFTORAL_ROLE": "variable", "RAFTORAL_TIMEOUT": "2"],
            file: "role = file\ntimeout = 3\narg = a, b")
        XCTAssertEqual(command.role + command.arg, ["flag", "a", "b"])
        XCTAssertEqual(command.patience.timeout, 2)
    }

    func testASettingSelectsEitherFormOfANegatableFlag() throws {
        for (line, expected) in ["pause = on": true, "pause = off": false, "no-pause = 1": false, "no-pause = 0": true]
        {
            XCTAssertEqual(try local("--config f", file: line).pause, expected, line)
        }
        XCTAssertEqual(try local("--no-pause", ["RAFTORAL_PAUSE": "true"]).pause, false)
    }

    func testAValueThatLooksLikeAFlagOverridesNoSetting() throws {
        XCTAssertEqual(try local("--arg --role", ["RAFTORAL_ROLE": "a"]).role, ["a"])
    }

    func testAnEmptyItemOfAListIsRefused() throws {
        let texts = try read(Local.self, "", ["RAFTORAL_ROLE": "a, ,"]).settings.mistakes.texts
        XCTAssertEqual(texts, ["RAFTORAL_ROLE: a value between commas is missing."])
    }

    func testAClientTakesItsConnectionAndWhatItRequires() throws {
        let environment = [
            "RAFTORAL_TIMEOUT": "2", "RAFTORAL_BUILD": "b", "RAFTORAL_REASON": "r", "RAFTORAL_ROLE": "x",
        ]
        let invocation = try read(Client.self, "", environment)
        let client = try XCTUnwrap(invocation.validatedCommand() as? Client)
        XCTAssertEqual(invocation.settings.mistakes.texts, [])
        XCTAssertEqual([client.build, client.reason, "\(client.connection.patience.timeout)"], ["b", "r", "2"])
    }

    func testAClientRefusesAnyOtherSettingOfItsFlagsUnlessTheFlagIsGiven() throws {
        let (environment, file) = (["RAFTORAL_BUILD_ID": "b"], "[client]\ncron = @daily")
        let advice = "if you mean it, and remove the setting."
        XCTAssertEqual(
            try read(Client.self, "--config f", environment, file: file).settings.mistakes.texts,
            [
                "RAFTORAL_BUILD_ID: 'client' takes 'build-id' only as a flag. Give --build-id \(advice)",
                "f, line 2: 'client' takes 'cron' only as a flag. Give --cron \(advice)",
            ])
        let given = try read(Client.self, "--config f --build c --cron @hourly", environment, file: file)
        XCTAssertEqual(given.settings.mistakes.texts, [])
        XCTAssertEqual((try given.validatedCommand() as? Client)?.cron, "@hourly")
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
