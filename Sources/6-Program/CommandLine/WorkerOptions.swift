import RaftoralArguments
import RaftoralCluster

/// What a node asks of Temporal's workers.
struct WorkerOptions: ArgumentGroup {
    @Flag(help: "Turn on poller autoscaling in workers that set no number of pollers. Some SDK versions then stall.")
    var pollerAutoscaling = false

    @Flag(help: "Leave poller autoscaling to the workers, also with --poller-autoscaling. This is the default.")
    var noPollerAutoscaling = false

    private var enrolls: Bool { pollerAutoscaling && !noPollerAutoscaling }

    var flags: [String] { enrolls ? ["--poller-autoscaling"] : noPollerAutoscaling ? ["--no-poller-autoscaling"] : [] }

    func apply(to configuration: inout NodeConfiguration) {
        configuration.enrollsWorkersInAutoscaling = enrolls
    }
}
