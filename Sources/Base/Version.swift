public enum Version {
    public static let text = "0.3.0-dev"

    /// Rises by one with each kind of command, message or record that older programs cannot read. What came with a level
    /// is used only once every member of the cluster has announced that level.
    public static let protocolLevel: UInt32 = 7

    /// From here on the limits and the time of a group of workflows are a part of its state.
    public static let settingsLevel: UInt32 = 3

    /// From here on there are runs that SDK workers advance.
    public static let executionsLevel: UInt32 = 4

    /// From here on one machine can keep the runs of both kinds of workflows.
    public static let functionsLevel: UInt32 = 5

    /// From here on a reset can come in pieces, and workers can reset the sticky queue of a run.
    public static let resetsLevel: UInt32 = 6

    /// From here on the engine knows the level of its group, and decides by it: `Rules` lists the differences.
    public static let rulesLevel: UInt32 = 7
}
