import RaftoralBase
import RaftoralCluster
import RaftoralMessages

/// Replays a chain from its oldest image to its end, and compares the result with each image on the way. Digests cover only
/// entries, so nothing else shows that this program gives an old entry another result.
package final class DeepVerification {
    package private(set) var problems: [String] = []
    package private(set) var imageCount = 0
    package private(set) var runCount = 0

    private let chain: ArchiveChain
    private let machines: StateMachines
    private let environment: Environment
    private let limits: Limits
    private let report: (ReplayEvent) -> Void
    /// Of the image that the replay has taken last.
    private var takenIndex: LogIndex = 0

    /// - Parameter limits: apply to each of two stores.
    package init(
        _ chain: ArchiveChain, machines: StateMachines, environment: Environment, limits: Limits,
        report: @escaping (ReplayEvent) -> Void
    ) {
        (self.chain, self.machines, self.environment) = (chain, machines, environment)
        (self.limits, self.report) = (limits, report)
    }

    /// Stops at the first image that differs. Each directory needs room for a store, and is empty afterwards.
    package func run(replayingIn first: String, comparingIn second: String) async throws(ArchiveError) {
        let survey = try await ArchiveSurvey(chain)
        let images = survey.images.filter { $0.index >= survey.healed?.index ?? 0 }
        try await Replayer.temporary(chain, in: first, machines, environment, limits) { replayer throws(ArchiveError) in
            replayer.onEvent = { [self] event in
                if case .image(let index, _, _) = event { takenIndex = index }
                report(event)
            }
            for image in images where problems.isEmpty {
                do throws(ArchiveError) { try await check(image, replayer, in: second) } catch {
                    guard try await chain.floor() > image.index else { throw error }
                }
            }
            if problems.isEmpty { _ = try await replayer.reach(.end) }
        }
    }

    private func check(_ image: ImageName, _ replayer: Replayer, in directory: String) async throws(ArchiveError) {
        _ = try await replayer.reach(.index(image.index))
        // No entries lead to the oldest image, or to that of a gap.
        guard takenIndex != image.index else { return }
        let differences = try await Replayer.temporary(chain, in: directory, machines, environment, limits) {
            original throws(ArchiveError) in
            original.onEvent = report
            _ = try await original.reach(.index(image.index))
            return try await compare(replayer, original)
        }
        imageCount += 1
        problems = differences.map {
            "\(chain.describe(image)) differs from the replay of the log before it in \($0). "
                + "Extract earlier times with the release that wrote them, and report this as a bug"
        }
    }

    private func compare(_ one: Replayer, _ other: Replayer) async throws(ArchiveError) -> [String] {
        var (differences, after) = ([String](), 0 as LogIndex?)
        while let start = after, differences.count < Verification.archiveProblemCountMax {
            let parts = [try await checksums(of: one, after: start), try await checksums(of: other, after: start)]
            differences += parts[0].tables.filter { !parts[1].tables.contains($0) }.map { "the table \($0.name)" }
            // A store that still has expired runs ends its part earlier.
            after = parts.map(\.lastIndex).filter { $0 > 0 }.min()
            let copies = Dictionary(grouping: parts.flatMap(\.runs), by: \.index)
            for index in copies.keys.ordered() where index <= after ?? index {
                runCount += 1
                guard let runs = copies[index], runs.count != 2 || runs[0] != runs[1] else { continue }
                differences.append("run \(runs[0].uuid) of '\(runs[0].workflowID)' in '\(runs[0].namespaceName)'")
            }
        }
        return Array(differences.prefix(Verification.archiveProblemCountMax))
    }

    private func checksums(of replayer: Replayer, after index: LogIndex) async throws(ArchiveError)
        -> GetChecksumsResponse
    {
        guard let machine = replayer.machine else { invariantBroken("a replay that has reached an image has a state") }
        return try await replayer.read(machine.checksums(after: index))
    }
}
