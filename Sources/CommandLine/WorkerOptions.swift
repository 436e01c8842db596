import RaftoralArguments
import RaftoralCluster

/// What a node asks of Temporal's workers.
struct WorkerOptions: ArgumentGroup {
    @Flag(help: "Do not turn on poller autoscaling in workers that have default settings.")
    var noPollerAutoscaling = false

    var flags: [String] { noPollerAutoscaling ? ["--no-poller-autoscaling"] : [] }

    func apply(to configuration: inout NodeConfiguration) {
        configuration.enrollsWorkersInAutoscaling = !noPollerAutoscaling
    }
}
