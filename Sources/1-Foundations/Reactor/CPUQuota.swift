/// Finds out whether a control group limits the processor time of this process: cgroups(7).
enum CPUQuota {
    /// Reads the files of this machine, once for all loops.
    static let isSetForProcess = isSet { ProcessMetrics.text(of: $0) }

    /// True if the process's group or a visible ancestor has a quota, in cgroup v1 or v2.
    /// - Parameter read: returns the text of a file, or nil if it cannot be read.
    static func isSet(read: (String) -> String?) -> Bool {
        !ControlGroups.limits(of: "cpu", in: ("cpu.cfs_quota_us", "cpu.max"), read: read).isEmpty
    }
}
