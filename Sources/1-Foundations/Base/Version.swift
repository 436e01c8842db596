public enum Version {
    public static let text = "0.7.0"

    /// Rises by one with each kind of command, message or record that older programs cannot read. What came with a level
    /// is used only once every member of the cluster has announced that level.
    public static let protocolLevel: UInt32 = 12

    /// The *floor*: the lowest level at which this program serves. Below it, a node applies its log, serves the membership and
    /// backups, and raises the level once all members know it.
    package static let floorLevel: UInt32 = 10

    /// From here on the engine knows the level of its group, and decides by it: `Rules` lists the differences.
    public static let rulesLevel: UInt32 = 7

    /// Adds several groups, the archive, and corrected results.
    public static let correctionsLevel: UInt32 = 8

    /// Adds repairs, entries with two times, and corrected results.
    package static let guaranteesLevel: UInt32 = 9

    /// Adds steps that pause, and objects.
    package static let applicationsLevel: UInt32 = 10

    /// Adds ends that compensate, and ids that stand for one request.
    package static let contractLevel: UInt32 = 11

    /// Adds the stored attempts of Swift steps, and children that join the run of their id.
    package static let attemptsLevel: UInt32 = 12
}
