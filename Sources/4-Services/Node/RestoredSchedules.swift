import RaftoralCluster
import RaftoralFeatures
import RaftoralWorkflows

extension Node {
    /// Pauses the schedules in the state of a backup that is being restored, and returns their number.
    package static func pauseSchedules(in machine: any StateMachine) -> Int {
        (machine as? EngineMachine).map { Schedules.pauseRestored(in: $0.engine) } ?? 0
    }
}
