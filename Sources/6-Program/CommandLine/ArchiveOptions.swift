import RaftoralArguments
import RaftoralClientCommands
import RaftoralCluster

/// Where and how a node archives the cluster's log.
struct ArchiveOptions: ArgumentGroup {
    @Option(
        help: Help(
            "Upload the log every second, and images of the state, to s3://BUCKET/PREFIX or to a folder that all nodes share.",
            valueName: "location"))
    var archive: String?

    @Option(
        help: Help(
            "The keys of the archive, one on each line, as 'openssl rand -hex 32' writes them. The first one encrypts.",
            valueName: "file"), completion: .file)
    var archiveKeyFile: String?

    @Flag(help: "Allow an archive that is not encrypted.")
    var archivePlain = false

    @Option(
        help: Help(
            "How far back a restore stays possible, such as 7d. Older objects are deleted. Default: keep all.",
            valueName: "duration"),
        transform: TimeSpan.argument)
    var archiveKeep: TimeSpan?

    @Option(
        help: Help(
            "Stop serving while the archive is older than this, such as 30s. That bounds the loss. Default: continue.",
            valueName: "duration"), transform: TimeSpan.argument)
    var archiveLagMax: TimeSpan?

    @Option(
        help: Help(
            "Serve although an archive with a lag bound is permanently lost. The node's refusals name the index. "
                + "No standby of that archive may be promoted.", valueName: "index"))
    var abandonArchive: UInt64?

    func brokenRules() -> [String] {
        var broken: [String] = []
        if archive == nil, archiveKeyFile != nil || archivePlain || archiveKeep != nil || archiveLagMax != nil {
            broken.append("The archive flags need --archive: give s3://BUCKET/PREFIX or a folder.")
        }
        if let problem = configuration?.problem { broken.append(problem) }
        return broken
    }

    var configuration: ArchiveConfiguration? {
        guard let archive else { return nil }
        var configuration = ArchiveConfiguration(location: archive, keyFile: archiveKeyFile)
        configuration.isPlain = archivePlain
        configuration.keepMilliseconds = archiveKeep.map { UInt64($0.seconds) * 1000 }
        configuration.lagMillisecondsMax = archiveLagMax.map { UInt64($0.seconds) * 1000 }
        return configuration
    }
}
