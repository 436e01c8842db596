import RaftoralArguments

/// The run of a workflow that a command is about.
struct RunTarget: ArgumentGroup {
    @Include var scope: NamespaceOption
    @Argument(help: "The workflow's id.") var id: String
    @Option("--run --run-id", help: "The run's id. Default: the newest run.") var run: String?

    var namespace: String { scope.namespace }

    /// Another command about this run, for the user to copy.
    func command(_ verb: String) -> String {
        shellCommand(
            "workflow \(verb)\(run.map { " --run \($0.shellQuoted)" } ?? "")\(typedConnectionFlags())", in: scope.name,
            about: id)
    }
}
