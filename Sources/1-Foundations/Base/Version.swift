public enum Version {
    public static let text = "0.6.0-dev"

    /// Rises by one with each kind of command, message or record that older programs cannot read. What came with a level
    /// is used only once every member of the cluster has announced that level.
    public static let protocolLevel: UInt32 = 10

    /// The lowest level at which a cluster executes workflows. Below it, a member still runs release 0.1.0.
    public static let engineLevel: UInt32 = 6

    /// From here on the engine knows the level of its group, and decides by it: `Rules` lists the differences.
    public static let rulesLevel: UInt32 = 7

    /// The level of release 0.4.0, which corrects results of 0.3.0. Its entries keep their results.
    public static let correctionsLevel: UInt32 = 8

    /// The level of release 0.5.0, which corrects results of 0.4.0. Its entries keep their results, so a further
    /// correction needs level 10.
    package static let guaranteesLevel: UInt32 = 9

    /// The level of release 0.6.0, at which steps can pause.
    package static let applicationsLevel: UInt32 = 10
}
