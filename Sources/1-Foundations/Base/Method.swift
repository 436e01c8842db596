/// A row of proto/methods.toml: what the router does for a call before the handler runs.
package struct Method: Sendable {
    /// Who may call. docs/operating/security.md describes the roles.
    package enum Role: Sendable {
        case anyone, reader, operator_, worker, readerOrWorker, backup, admin
        /// Applications and operators.
        case application
        /// Nodes of the cluster, and those that join it.
        case peer, peerOrReader, peerOrAdmin

        /// The call changes workflows, or waits for a change that its caller has asked for.
        package var isOfClients: Bool { self == .application || self == .operator_ }
    }

    /// What a call changes. docs/operating/audit.md says which calls leave a line.
    package enum Audit: Sendable {
        /// An operator intervenes, configures or makes a backup.
        case admin
        /// The daily work of clients, such as starts and signals.
        case change
        /// The call changes nothing, but gives out a token or the data of many runs.
        case access
        /// A worker takes or answers a task.
        case work
        /// The call changes nothing, or is one between nodes.
        case none

        package var writes: Bool { self != .none && self != .access }
    }

    /// Which roles count: those for the whole cluster always do.
    package enum Scope: Sendable {
        case cluster
        /// Also a role for the namespace of the request, which must exist.
        case existing
        /// Also a role for the namespace that the request names.
        case named
        /// Also a role for any namespace.
        case any
    }

    /// Which node answers. Other nodes forward the call to the leader of the workflows.
    package enum Node: Sendable { case any, leader }

    /// Which workflow group answers.
    package enum Group: Sendable {
        /// The one that owns the namespace of the request, or `default`; group 1 for a request that has only its id.
        case namespace
        /// Group 1, which has the names of the namespaces, the variables and the Nexus endpoints.
        case first
        /// That of the node that has got the call.
        case own
    }

    /// What happens to a call while its server sends clients away.
    package enum Dismissal: Sendable {
        /// It is served, and its connection stays: a call of a node, an operator or a load balancer.
        case stays
        /// It is served, and its connection gets a GOAWAY.
        case leaves
        /// It fails, and its connection gets a GOAWAY.
        case fails
    }

    package enum Size: Sendable {
        case normal
        /// The answer may carry an event that is as large as the largest request.
        case largeAnswer
        /// Requests and answers carry log entries, or the calls of clients.
        case peer
    }

    /// Names the member that is to answer, in a call that concerns one node.
    package static let memberHeader: StaticString = "raftoral-member"

    /// `/package.Service/Method`
    package let path: String
    package let role: Role
    package let audit: Audit
    package let namespace: Scope
    /// The method is also served below `Version.floorLevel`.
    package let isServedBelowFloor: Bool
    package let group: Group
    package let node: Node
    package let whenUnready: Dismissal
    /// People need the method to deal with an overload, so it neither waits for admission nor counts toward a quota.
    package let isExempt: Bool
    package let size: Size
    /// The fields of the request that the audit log shows, each with the field numbers that lead to it: `namespace=1 runId=2.2`.
    package let target: String
    /// The same for the answer.
    package let answeredTarget: String

    package init(
        _ path: String, role: Role, audit: Audit = .none, namespace: Scope = .cluster,
        isServedBelowFloor: Bool = false, group: Group? = nil,
        node: Node = .any, whenUnready: Dismissal = .stays, isExempt: Bool = false, size: Size = .normal,
        target: String = "",
        answeredTarget: String = ""
    ) {
        self.path = path
        self.role = role
        self.audit = audit
        self.target = target
        self.answeredTarget = answeredTarget
        self.namespace = namespace
        self.isServedBelowFloor = isServedBelowFloor
        self.group = group ?? (namespace == .existing ? .namespace : .own)
        self.node = node
        self.whenUnready = whenUnready
        self.isExempt = isExempt
        self.size = size
    }
}
