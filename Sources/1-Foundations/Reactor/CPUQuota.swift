/// Finds out whether a control group limits the processor time of this process: cgroups(7).
enum CPUQuota {
    /// Reads the files of this machine, once for all loops.
    static let isSetForProcess = isSet { ProcessMetrics.text(of: $0) }

    /// True if the process's group or a visible ancestor has a quota, in cgroup v1 or v2.
    /// - Parameter read: returns the text of a file, or nil if it cannot be read.
    static func isSet(read: (String) -> String?) -> Bool {
        let groups = (read("/proc/self/cgroup") ?? "").split(separator: "\n")
        let mounts = (read("/proc/self/mountinfo") ?? "").split(separator: "\n").compactMap { Mount($0) }
        return mounts.flatMap { $0.quotaFiles(groups: groups) }.contains { file in
            // A group without a quota has "max" in v2, and "-1" in v1.
            read(file)?.first?.isNumber == true
        }
    }

    /// A mounted hierarchy that can have the CPU controller.
    private struct Mount {
        /// The group that is mounted. In a container, this can be the container's own group.
        let root: [Substring]
        let directory: String
        let isVersion2: Bool

        /// Parses a line of /proc/self/mountinfo: proc(5).
        init?(_ line: Substring) {
            let fields = line.split(separator: " ")
            guard let dash = fields.firstIndex(of: "-"), dash > 4, dash + 3 < fields.count else { return nil }
            let (type, options) = (fields[dash + 1], fields[dash + 3].split(separator: ","))
            guard type == "cgroup2" || (type == "cgroup" && options.contains("cpu")) else { return nil }
            root = Self.unescaped(fields[3]).split(separator: "/")
            directory = Self.unescaped(fields[4])
            isVersion2 = type == "cgroup2"
        }

        /// - Parameter groups: the lines of /proc/self/cgroup.
        func quotaFiles(groups: [Substring]) -> [String] {
            guard let path = groups.compactMap({ self.path(in: $0) }).first else { return [] }
            var directories = [directory]
            if path.starts(with: root), !path.contains("..") {
                for name in path.dropFirst(root.count) { directories.insert("\(directories[0])/\(name)", at: 0) }
            }
            return directories.map { $0 + (isVersion2 ? "/cpu.max" : "/cpu.cfs_quota_us") }
        }

        private func path(in line: Substring) -> [Substring]? {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { return nil }
            let controllers = fields[1].split(separator: ",")
            guard isVersion2 ? controllers.isEmpty : controllers.contains("cpu") else { return nil }
            return fields[2].split(separator: "/")
        }

        /// The kernel writes spaces and backslashes as a backslash and 3 octal digits.
        private static func unescaped(_ field: Substring) -> String {
            let parts = field.split(separator: "\\", omittingEmptySubsequences: false)
            var text = String(parts[0])
            for part in parts.dropFirst() {
                if let code = UInt8(part.prefix(3), radix: 8) { text.unicodeScalars.append(Unicode.Scalar(code)) }
                text += part.dropFirst(3)
            }
            return text
        }
    }
}
