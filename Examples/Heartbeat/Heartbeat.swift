import Raftoral

@main
struct Heartbeat {
    /// `heartbeat HOST:PORT…` lists these nodes of a cluster. Then two members of another Raft group exchange a message.
    static func main() async throws {
        let peers = CommandLine.arguments.dropFirst().compactMap { HostPort($0) }
        guard !peers.isEmpty, peers.count == CommandLine.arguments.count - 1 else {
            return print("usage: heartbeat HOST:PORT…")
        }

        let thread = try LoopThread()
        let loop = thread.loop
        let nodes = await discoverPeers(peers, on: loop, patience: .seconds(10))
        for node in nodes { print("node \(node.nodeID) answers at \(node.address)") }
        print("the next node gets the id \(nextNodeID(nodes))")

        try await Task.detached(executorPreference: loop) { try await sendHeartbeat(on: loop) }.value
        await thread.end()
    }

    /// Runs on the loop, because a transport is confined to it.
    static func sendHeartbeat(on loop: EventLoop) async throws {
        let anyPort = HostPort(host: "127.0.0.1", port: 0)
        let follower = ClusterTransport(local: PeerAddress(nodeID: 2, address: anyPort), clusterID: "locks", on: loop)
        follower.onMessage = { message, group in
            print("group \(group): \(message.kind) of term \(message.term) from member \(message.from)")
        }
        let bound = LoopBound(follower, to: loop)
        let server = try await RunningServer.start(on: loop, address: anyPort) { bound.value.register(on: $0) }

        let leader = ClusterTransport(local: PeerAddress(nodeID: 1, address: anyPort), clusterID: "locks", on: loop)
        leader.add(PeerAddress(nodeID: 2, address: server.address))
        try await leader.deliver(.init(kind: .heartbeat, to: 2, from: 1, term: 5), group: 7)

        leader.close()
        follower.close()
        await server.shutdown()
    }
}
