import ArgumentParser

/// The workflow that a command is about.
struct WorkflowTarget: ParsableArguments {
    @OptionGroup var scope: NamespaceOption
    @Argument(help: "The workflow's id.") var id: String
}

/// The run of a workflow that a command is about.
struct RunTarget: ParsableArguments {
    @OptionGroup var workflow: WorkflowTarget
    @Option(help: "The run's id. Default: the newest run.") var run: String?

    var id: String { workflow.id }
    var namespace: String { workflow.scope.namespace }
}
