/// Reads the limits of the control groups of this process: cgroups(7).
enum ControlGroups {
    /// The numbers with which a file begins in the process's group and in its visible ancestors, in cgroup v1 and v2. A group
    /// without a limit has "max" in v2, and "-1" or a huge number in v1.
    /// - Parameters:
    ///   - controller: such as `cpu`.
    ///   - files: the name of the file in each version.
    ///   - read: returns the text of a file, or nil if it cannot be read.
    static func limits(
        of controller: Substring, in files: (version1: String, version2: String), read: (String) -> String?
    ) -> [Int] {
        let lines = (read("/proc/self/cgroup") ?? "").split(separator: "\n")
        var limits: [Int] = []
        for mount in MountEntry.all(read: read) {
            let isVersion2 = mount.type == "cgroup2"
            guard isVersion2 || (mount.type == "cgroup" && mount.options.contains(controller)),
                let group = lines.compactMap({ path(in: $0, of: isVersion2 ? nil : controller) }).first
            else { continue }
            for directory in directories(of: group, in: mount) {
                let text = read("\(directory)/\(isVersion2 ? files.version2 : files.version1)") ?? ""
                if let limit = Int(text.prefix { $0.isNumber }) { limits.append(limit) }
            }
        }
        return limits
    }

    /// In a container, the group that is mounted can be the container's own group.
    private static func directories(of group: [Substring], in mount: MountEntry) -> [String] {
        let root = mount.root.split(separator: "/")
        var directories = [mount.directory]
        if group.starts(with: root), !group.contains("..") {
            for name in group.dropFirst(root.count) { directories.insert("\(directories[0])/\(name)", at: 0) }
        }
        return directories
    }

    /// - Parameters:
    ///   - line: of /proc/self/cgroup.
    ///   - controller: nil for the hierarchy of v2.
    private static func path(in line: Substring, of controller: Substring?) -> [Substring]? {
        let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
        guard fields.count == 3 else { return nil }
        let controllers = fields[1].split(separator: ",")
        guard controller.map({ controllers.contains($0) }) ?? controllers.isEmpty else { return nil }
        return fields[2].split(separator: "/")
    }
}
