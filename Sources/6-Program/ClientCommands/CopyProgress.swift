import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages

/// Prints how far a node has read its state store for a backup, until it is stopped.
final class CopyProgress {
    private let clock: any Clock
    private let node: NodeClient
    private let subject: String
    private var timer: (any ScheduledTimer)?
    private var isStopped = false
    private var shownPercent = -1

    init(by route: NodeRoute, of group: GroupID?, environment: Environment) {
        subject = group.map { "the node of group \($0)" } ?? "the node"
        clock = environment.clock
        node = NodeClient(
            environment: route.applied(to: environment), limits: Limits().wire, target: route.entry,
            random: SeededRandom(seed: environment.randomSeed))
        askLater()
    }

    func stop() {
        isStopped = true
        timer?.cancel()
        node.close()
    }

    private func askLater() {
        guard !isStopped else { return }
        timer = clock.schedule(after: .seconds(1)) { [weak self] in self?.ask() }
    }

    private func ask() {
        node.call(
            ClusterServicePath.getBackupProgress, GetBackupProgressRequest(), GetBackupProgressResponse.self,
            timeout: .seconds(10)
        ) { [weak self] result in
            // The backup does not depend on this call.
            if case .success(let progress) = result { self?.show(progress) }
            self?.askLater()
        }
    }

    private func show(_ progress: GetBackupProgressResponse) {
        guard progress.byteCount > 0, !isStopped else { return }
        let percent = Int(min(1, Double(progress.copiedByteCount) / Double(progress.byteCount)) * 100)
        guard percent > shownPercent else { return }
        shownPercent = percent
        Console.error("\(subject) has read \(percent) % of \(progress.byteCount) bytes")
    }
}
