import RaftoralArguments
import RaftoralBase
import RaftoralMessages

package struct ArchiveImageCommand: ClientCommand {
    package static let info = CommandInfo(
        name: "image", summary: "Upload a new image (a full copy of the cluster's state), and wait for it.")

    @Include package var options: ClientOptions
    @Option(help: Help("Only this workflow group. Default: all groups.", valueName: "id")) var onlyGroup: UInt64?
    @Flag(help: "Accept the damage before the new image, so that 'raftoral archive verify' passes again.")
    var acceptDamage = false
    @Flag(
        help: "Begin again after the archive has vanished. If a standby was promoted from it, two clusters will serve.")
    var archiveIsGone = false
    @Option(
        help: .duration("How long to wait for the image. The default unit is seconds."), transform: TimeSpan.waitSeconds
    )
    var uploadTimeout: UInt64 = 3_600

    package init() {}

    package func validate() throws {
        if acceptDamage, archiveIsGone { throw UsageError("Give either --accept-damage or --archive-is-gone.") }
        if onlyGroup == 0 {
            throw UsageError("--only-group must be at least 1. 'raftoral group list' shows the groups.")
        }
        if !(1...86_400).contains(uploadTimeout) {
            throw UsageError("--upload-timeout must be from 1 to 86400 seconds.")
        }
    }

    package func run(_ client: ClusterClient) async throws(ClientFailure) {
        var groups = onlyGroup.map { [GroupID($0)] } ?? []
        if groups.isEmpty { groups = try await client.call(DemandImageRequest(onlyChecks: true)).groupIDs }
        var wanted: [LogIndex] = []
        for group in groups {
            wanted.append(
                try await client.write(
                    DemandImageRequest(groupID: group, acceptsDamage: acceptDamage, archiveIsGone: archiveIsGone)
                ).wantedIndex)
        }
        let clock = client.environment.clock
        let began = clock.now
        for (group, index) in zip(groups, wanted) {
            while try await client.call(DemandImageRequest(groupID: group, onlyChecks: true)).imageIndex < index {
                let (waited, text) = (
                    clock.now - began, "group \(group) has no new image yet; 'raftoral status' shows its problems"
                )
                guard waited < .seconds(uploadTimeout) else {
                    throw ClientFailure("\(text). It keeps trying.", .unavailable)
                }
                if waited > .seconds(5) { Console.error(text) }
                await client.pause(min(.milliseconds(300) + waited / 4, .seconds(10)))
            }
        }
        client.report(
            ["groups": groups.map(\.rawValue)],
            "✓ the archive has a new image" + (groups.count > 1 ? " of each group" : ""))
    }
}
