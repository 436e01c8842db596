import RaftoralBase

/// The node that a call between nodes is meant for. A name can lead to another one, because DNS lags and addresses are reused.
package struct Receiver: Equatable {
    static let header: StaticString = "raftoral-for"

    private let text: String
    private let clusterID: String

    /// - Parameter node: nil if any member will do.
    package init(clusterID: String, node: NodeID?) {
        self.clusterID = clusterID
        text = clusterID + (node.map { "/\($0)" } ?? "")
    }

    func add(to metadata: inout Metadata) { metadata.add("\(Self.header)", text) }

    /// Clients name no receiver.
    func isMeant(by metadata: CapturedMetadata) -> Bool {
        metadata.firstText(Self.header).map { $0 == text || $0 == clusterID } ?? true
    }
}

extension GRPCChannel {
    /// Sends the credentials of this process. With a `receiver`, no other node serves the calls, a refusal is reported as
    /// `UNAVAILABLE`, and a connection that has only brought failures is replaced, which resolves the name again.
    package convenience init(
        _ environment: Environment, target: HostPort, authority: HostPort? = nil, receiver: Receiver?,
        limits: WireLimits, random: SeededRandom
    ) {
        self.init(
            network: environment.network, clock: environment.clock, turns: environment.turns, target: target,
            authority: authority, limits: limits, random: random, credentials: environment.credentials)
        renewedCredential = environment.renewedCredential
        if let receiver { expect(receiver) }
    }
}
