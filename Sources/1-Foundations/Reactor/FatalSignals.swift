import RaftoralCUVShims
import RaftoralLibC
import RaftoralTelemetry

/// What the program does at signals that end it. A program that embeds a node makes its own choice.
package enum FatalSignals {
    /// From now on a crash writes a line and a backtrace to standard error, and PID 1 ends at the signals that end any other
    /// process. Call it on the main thread, before any other thread starts.
    /// - Parameter program: the name and version for the line.
    package static func install(program: String) {
        raftoral_report_crashes(Journal.prefix(for: .critical) + program)
        raftoral_end_first_process_at_signals()
    }
}
