import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages

// The address that a member advertises may mean nothing to this machine, such as the host of its container.
extension ClusterClient {
    typealias FoundMember = (route: NodeRoute, status: ClusterStatusResponse)

    /// The time for a node to show that a route leads to it.
    private static let probeSeconds: UInt64 = 2

    var probeTimeout: UInt64 { min(Self.probeSeconds, options.timeout) }

    /// The member's own address, and then the way through each node of --address, unless that names the member.
    func routes(to member: NodeID, at advertised: String) -> [NodeRoute] {
        let (own, given) = (HostPort(advertised), options.address.addresses)
        let direct = own.map { [NodeRoute($0)] } ?? []
        return given.contains { $0 == own } ? direct : direct + given.map { NodeRoute($0, to: member) }
    }

    /// The first route on which the member answers, and its answer.
    func find(_ member: NodeID, at advertised: String, in clusterID: String) async -> FoundMember? {
        await find(member, in: clusterID, by: routes(to: member, at: advertised), timeout: probeTimeout)
    }

    func find(_ member: NodeID, in clusterID: String, by routes: [NodeRoute], timeout: UInt64) async -> FoundMember? {
        for route in routes {
            // Another node may have taken the address.
            if let status = try? await call(ClusterStatusRequest(), by: route, timeout: timeout),
                status.nodeID == member, status.clusterID == clusterID
            {
                return (route, status)
            }
        }
        return nil
    }
}
