import RaftoralBase

/// An entry `NAMESPACE:LEVEL` of the claim `permissions`, with the meaning that Temporal's default authorizer gives it.
struct TemporalPermission {
    private enum Level: String { case read, write, worker, admin }

    /// Nil: the whole cluster.
    private let namespace: String?
    private let level: Level

    /// Returns nil for any other text, because providers put the permissions of all services into this claim.
    init?(_ text: String) {
        let parts = text.utf8.split(separator: UInt8(ascii: ":"), maxSplits: 1, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard parts.count == 2, !parts[0].isEmpty, let level = Level(rawValue: parts[1].lowercased()) else {
            return nil
        }
        namespace = parts[0].isExactly("temporal-system") ? nil : parts[0]
        self.level = level
    }

    func covers(_ role: Method.Role, _ path: String, in scope: AccessControl.Scope) -> Bool {
        if let namespace, !scope.isWithin(namespace) { return false }
        switch level {
        case .admin: return true
        case .write: return AccessRole.worker.covers(role) || role.isOfClients || Self.reads(role, path)
        case .read: return Self.reads(role, path)
        // Temporal knows this level, but its default authorizer allows it no call.
        case .worker: return AccessRole.worker.covers(role)
        }
    }

    /// Returns the weakest permission that allows the call, for a message.
    static func least(for role: Method.Role, _ path: String, in scope: AccessControl.Scope) -> String {
        let level = reads(role, path) ? "read" : role == .worker || role.isOfClients ? "write" : "admin"
        switch scope {
        case .cluster: return "temporal-system:\(level)"
        case .namespace(let name): return "\(name):\(level)"
        case .any: return "NAMESPACE:\(level)"
        }
    }

    /// Temporal draws this line as proto/methods.toml does, except for four methods.
    private static func reads(_ role: Method.Role, _ path: String) -> Bool {
        guard AccessRole.reader.covers(role) else {
            return role.isOfClients && path.isExactly(TemporalPath.pollWorkflowExecutionUpdate)
        }
        return !path.isExactly(TemporalPath.listClusters)
            && !path.isExactly(TemporalPath.getNexusEndpoint)
            && !path.isExactly(TemporalPath.listNexusEndpoints)
    }
}

extension Method {
    /// Whether the caller's rights may depend on the namespace that the request names.
    package var isForNamedNamespace: Bool {
        namespace == .existing || namespace == .named || Self.createsOrDeletesNamespace(role, path)
    }

    /// `NAMESPACE:admin` in a JWT allows these calls for that name. The access file allows them only for the whole cluster.
    static func createsOrDeletesNamespace(_ role: Role, _ path: String) -> Bool {
        role == .admin
            && (path.isExactly(TemporalPath.registerNamespace)
                || path.isExactly(TemporalPath.deleteNamespace))
    }
}

/// The methods that Temporal authorizes in another way than proto/methods.toml. This module lies below their generated names.
enum TemporalPath {
    static let getSystemInfo = "/temporal.api.workflowservice.v1.WorkflowService/GetSystemInfo"
    static let pollWorkflowExecutionUpdate =
        "/temporal.api.workflowservice.v1.WorkflowService/PollWorkflowExecutionUpdate"
    static let registerNamespace = "/temporal.api.workflowservice.v1.WorkflowService/RegisterNamespace"
    static let deleteNamespace = "/temporal.api.operatorservice.v1.OperatorService/DeleteNamespace"
    static let listClusters = "/temporal.api.operatorservice.v1.OperatorService/ListClusters"
    static let getNexusEndpoint = "/temporal.api.operatorservice.v1.OperatorService/GetNexusEndpoint"
    static let listNexusEndpoints = "/temporal.api.operatorservice.v1.OperatorService/ListNexusEndpoints"
}
