import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralTransport

/// The clusters that one entry of `--peers` leads to.
struct PeerClusters {
    let name: HostPort
    private(set) var answers: [DiscoveryResponse] = []
    /// Whether each address of the name has answered.
    private(set) var isComplete = true
    /// One of them has another cluster token.
    private(set) var refuses = false
    /// The node there had begun a second cluster, and stops because of this node's claim.
    private var yields = false

    var clusterIDs: [String] {
        yields ? [] : answers.map { String($0.clusterID.unicodeScalars.prefix(ClusterService.textByteCountMax)) }
    }

    /// Asks every address of every name at the same time. A claim goes only to a name that has one address.
    static func ask(
        _ names: [HostPort], _ request: DiscoveryRequest, claiming claims: [MemberClaim] = [], _ discovery: Discovery,
        on network: any Network, completion: @escaping ([PeerClusters]) -> Void
    ) {
        network.resolveAll(names) { addresses, authorities in
            var found = names.map { PeerClusters(name: $0) }
            var openCount = addresses.count
            if openCount == 0 { completion(found) }
            for (index, name) in names.enumerated() where addresses.contains(name) {
                guard let claim = claims.first(where: { $0.peer.name == name.description }) else { continue }
                openCount += 1
                let client = discovery.client(name)
                client.call(
                    RaftServicePath.meet, MeetRequest(claim: claim), MeetResponse.self,
                    timeout: Discovery.attemptTimeout
                ) { result in
                    client.close()
                    found[index].yields = (try? result.get())?.yields == true
                    openCount -= 1
                    if openCount == 0 { completion(found) }
                }
            }
            for address in addresses {
                discovery.call(address, authorities[address], request) { result in
                    for index in found.indices where found[index].name == authorities[address] ?? address {
                        found[index].add(try? result.get())
                        if case .failure(let status) = result, status.code == .unauthenticated {
                            found[index].refuses = true
                        }
                    }
                    openCount -= 1
                    if openCount == 0 { completion(found) }
                }
            }
        }
    }

    private mutating func add(_ answer: DiscoveryResponse?) {
        guard let answer, !answer.clusterID.isEmpty else {
            isComplete = false
            return
        }
        answers.append(answer)
    }
}
