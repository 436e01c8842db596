import RaftoralAccess
import RaftoralBase
import RaftoralClusterClient
import RaftoralRaft
import RaftoralTelemetry

/// How a node starts.
public struct NodeConfiguration: Sendable {
    /// Where to listen. Port 0 takes a free one.
    public var address: HostPort
    /// Where the other nodes reach this one. Nil: `address`, with the host name in place of a wildcard.
    public var advertisedAddress: HostPort?
    /// A second port, for clients and workers. It is closed while the node sends its clients away, so that they try another node.
    /// It has the TLS, access rules and limits of `address`, and serves no calls between nodes.
    public var clientAddress: HostPort?
    /// Nil: assigned by the cluster, or 1 for the first node.
    public var nodeID: NodeID?
    /// Start a new cluster when the data directory holds none.
    public var bootstrap: Bool
    /// The number of first members, from 1 to 5, which lets all nodes have the same configuration. With an empty data directory, the
    /// node joins the cluster of `peers`, or founds it with them if they are exactly so many and all empty. Its start waits for
    /// that until the task is cancelled. The data of a member that the cluster has removed is deleted, and the node joins again.
    public var bootstrapExpect: Int?
    /// The node has all data and serves clients, but never votes or leads.
    public var isNonVoter = false
    /// Names what fails together, such as a rack. Voters and leaders are spread over zones. Nil: the host of the node's address.
    public var zone: String?
    /// The node joins without a workflow group, and forwards all calls until a new group takes it. Only joining reads this, and a
    /// node that replaces a member takes that member's group.
    public var isSpare = false
    /// The workflow group to join. Nil: that of the member which the node replaces, or else group 1. Only joining reads this.
    public var group: GroupID?
    /// Called on the loop before an empty node agrees to found a cluster. A text says why it must wait.
    package var obstacleToFounding: (@Sendable () async -> String?)?
    /// False where no other cluster can exist, as in most simulations.
    package var listensBeforeBootstrap = true
    /// The nodes to ask when joining.
    public var peers: [HostPort]
    /// A directory of this node alone.
    public var dataDirectory: String
    public var discoveryTimeoutSeconds: UInt64
    /// When the data is damaged: drop it, and fetch it again from the cluster of `peers` as a new member. Data that is
    /// neither damaged nor a copy that the members refuse is never dropped.
    public var repairsFromPeers = false
    /// All replicas of a group need the same ones.
    package var skippedEntries: Set<SkippedEntry> = []
    /// The name by which other machines know this one, for a wildcard bind.
    public var hostName: String
    public var limits: Limits
    /// Who may call what. Nil: everybody in loopback and private networks may do everything.
    public var access: AccessControl?
    /// Without credentials, a node serves only loopback and private networks. Everybody in these further ranges, such as
    /// `203.0.113.0/24`, has full access, too.
    public var unauthenticatedNetworks: [String] = []
    /// `limitNetworks` sets it. Nil: the node has credentials, or its network is simulated.
    package var servedNetworks: ServedNetworks?
    /// A file to which `RunningNode` appends a line of JSON for each change, backup and refusal over the network; `-` is standard
    /// output. The node does not start if it cannot open the file. Nil: administrative changes go to the node's log.
    public var auditLog: String?
    /// False: an administrative call is answered once its line of `auditLog` is stored, and refused while none can be.
    public var isAuditLossy = false
    /// Whether the node's port also serves the HTTP API and the page.
    public var servesHTTP = true
    /// False: the HTTP API without the page.
    public var servesPage = true
    /// Further names under which browsers and HTTP clients reach the node, such as that of a proxy: `HOST` or `HOST:PORT`.
    /// IP addresses, `localhost`, `hostName` and the hosts of the node's addresses need no entry.
    public var httpHosts: [String] = []
    /// Where people's commands reach the cluster over gRPC, for the web UI to show. Nil: the web UI finds an address itself.
    package var publicAddress: HostPort?
    package var codecServers = CodecServers()
    /// Lets a cluster serve whose archive shows a lag bound and is gone for good. The node's refusals name the index. Set it only if
    /// no standby of that archive is or will be promoted, because nothing stops this cluster then.
    public var abandonedArchiveIndex: UInt64?
    /// Patterns of the URLs that Nexus endpoints and callbacks may make the node call, such as `https://*.example.com/hooks`.
    /// With any, the node loads libcurl when it starts.
    public var allowedURLs: [String] = []
    /// A file with the authorities (PEM) for the certificates of these URLs. Nil: those of the system.
    public var urlCAFile: String?
    /// The URL at which external Nexus handlers reach the cluster with their results. Nil: that of this node.
    public var advertisedURL: String?
    /// Where the cluster keeps its log and images, so that it survives the loss of all nodes. Give all nodes the same value.
    public var archive: ArchiveConfiguration?
    /// The folders and buckets (`s3://BUCKET/PREFIX`) to which namespaces may export their runs before retention deletes them.
    /// The first one is the default. Give all nodes the same values.
    public var coldStorage: [String] = []
    /// The keys of cold storage, one on each line: 64 hexadecimal digits. The first key encrypts.
    public var coldStorageKeyFile: String?
    /// Without `coldStorageKeyFile`, this must be true: the runs in cold storage are not encrypted.
    public var isColdStoragePlain = false
    /// Whether Temporal workers that set no number of polls use poller autoscaling. A worker asks one node when it starts.
    /// Workers of some SDK versions stall if they are enrolled.
    public var enrollsWorkersInAutoscaling = false
    /// Metrics that the program counts by itself; they appear beside those of the node.
    public var metrics = MetricsRegistry()
    /// Set for `raftoral dev`. Such a node takes no connection before `Node.beginDevelopment`.
    package var development: DevelopmentSettings?
    /// Set for the nodes of `raftoral dev --nodes`, which have no `development`.
    package var isDevelopment = false
    /// The node belongs to `raftoral dev` or to a test server, so its workers look for mistakes.
    package var isForDevelopment: Bool { isDevelopment || development != nil }
    /// For tests: what the node says it knows, in the place of `Version.protocolLevel`.
    @_spi(Simulation) public var protocolLevel = Version.protocolLevel
    @_spi(Simulation) public var observer: (any NodeObserver)?
    package var injectedBugs: InjectedBugs = []

    public init(
        address: HostPort, dataDirectory: String, bootstrap: Bool = false, peers: [HostPort] = [],
        nodeID: NodeID? = nil, advertisedAddress: HostPort? = nil, discoveryTimeoutSeconds: UInt64 = 30,
        hostName: String = "localhost", limits: Limits = Limits()
    ) {
        self.address = address
        self.advertisedAddress = advertisedAddress
        self.nodeID = nodeID
        self.bootstrap = bootstrap
        self.peers = peers
        self.dataDirectory = dataDirectory
        self.discoveryTimeoutSeconds = discoveryTimeoutSeconds
        self.hostName = hostName
        self.limits = limits
    }

    /// The highest value of `--bootstrap-expect`.
    package static let founderCountMax = 5

    /// The name of a zone.
    static let zoneByteCountMax = 255

    var avoidsFirstGroup: Bool { isSpare || (group ?? .firstWorkflows) != .firstWorkflows }
    var onlyJoins: Bool { isNonVoter || avoidsFirstGroup }

    package static func problem(withZone zone: String) -> String? {
        let isValid = (1...zoneByteCountMax).contains(zone.utf8.count) && zone.utf8.allSatisfy { $0 > 32 && $0 < 127 }
        return isValid ? nil : "--zone has from 1 to \(zoneByteCountMax) printable ASCII characters, and no spaces."
    }

    /// Says which of the settings for finding a cluster contradict each other.
    package var membershipProblem: String? {
        if bootstrap, isNonVoter {
            return "The first node of a cluster votes: give --non-voter with --peers, not --bootstrap."
        }
        if let zone, let problem = Self.problem(withZone: zone) { return problem }
        if isSpare, group != nil { return "A spare node is in no group: give --spare or --group." }
        if group == .membership { return "--group counts from 1. Every node is in group 0." }
        if bootstrap, avoidsFirstGroup {
            return "The first node of a cluster is in group 1: give --spare or --group with --peers, not --bootstrap."
        }
        guard let count = bootstrapExpect else { return nil }
        let countMax = min(Self.founderCountMax, limits.node.voterCountMax)
        if count < 1 || count > countMax {
            return "--bootstrap-expect must be from 1 to \(countMax). Further nodes join the first ones."
        }
        if bootstrap { return "--bootstrap-expect takes the place of --bootstrap: give one of them." }
        if nodeID != nil { return "With --bootstrap-expect the cluster assigns the ids: leave --node-id out." }
        return peers.isEmpty
            ? "--bootstrap-expect needs --peers: the addresses of all first members, or one name for them." : nil
    }

    package func checkURLs() throws(OutsideFailure) {
        _ = try AllowedURLs(allowedURLs)
        guard let advertisedURL else { return }
        do throws(OutsideFailure) { _ = try OutsideURL(advertisedURL) } catch {
            throw OutsideFailure("'\(advertisedURL)' is no URL for --advertise-url: \(error).")
        }
    }

    /// Where the other nodes reach this one, once it listens on `bound`.
    package func advertised(bound: HostPort) -> HostPort {
        if let advertisedAddress { return advertisedAddress }
        let isWildcard = ["0.0.0.0", "::", "*"].contains(address.host)
        return HostPort(host: isWildcard ? hostName : address.host, port: bound.port)
    }
}

/// What a node for development has beyond other nodes.
package struct DevelopmentSettings: Sendable {
    package enum TimeSkipping: Sendable { case locked, unlocked }

    /// How the clock of `raftoral test-server` starts. Nil on every other node.
    package var timeSkipping: TimeSkipping?
    /// They are registered before the first client is served.
    package var namespaces: [String] = []
    /// The numbers of their types, by name. They are registered before the first client is served.
    package var searchAttributes: [String: Int32] = [:]

    package init() {}
}

/// What happens while a node starts, for whoever wants to show it.
public enum StartEvent: Sendable {
    /// `resumed`: the data directory held the node already.
    case starting(address: HostPort, mode: StartMode)
    case discovering(peers: [HostPort])
    case discovered(DiscoveredPeer)
    case discoveryFailed(peer: HostPort, reason: String)
    case nodeID(NodeID, assigned: NodeIDSource)
    /// The data is damaged, in the way that `reason` tells, and will be fetched again from the cluster.
    case repairing(reason: String)
    /// The cluster has let the node of this id go; its data is dropped now. Nil: its id could not be read.
    case dropping(NodeID?)
    case clusterNodes(Int)
    case clusterInitialised
    case listening(HostPort)
    case runtimeReady
}

public enum StartMode: Sendable { case bootstrap, join, resume(bootstrapFlagIgnored: Bool) }

public enum NodeIDSource: Sendable { case bootstrap, configured, assigned, own }
