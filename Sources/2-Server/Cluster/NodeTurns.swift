import RaftoralBase

/// The node's place in the loop's turn: before that of everything that flushes what it writes. Keeps the cluster alive until it
/// has ended.
final class NodeTurns {
    var cluster: Cluster?
    private(set) var request: (any TurnRequest)?

    init(_ turns: any Turns) {
        request = turns.register { [unowned self] in cluster?.turn() }
    }

    func end() {
        request?.unregister()
        request = nil
        cluster = nil
    }

    deinit { request?.unregister() }
}
