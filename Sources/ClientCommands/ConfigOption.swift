import ArgumentParser

/// For the help and for completions. The program reads this flag before the parser runs.
package struct ConfigOption: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A file with a line NAME = VALUE for each flag. RAFTORAL_NAME in the environment overrides a line.",
            valueName: "file"), completion: .file())
    var config: String?

    package init() {}
}
