import RaftoralTransport

/// Why a worker cannot start. Once it has started, it tries again after every failure, and logs it.
public enum WorkerError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The configuration or the workflows are wrong.
    case invalid(String)
    /// No node has accepted the worker in time.
    case unreachable(GRPCStatus)
    /// The credentials are missing or wrong, or lack the role `worker` in the namespace.
    case notAllowed(namespace: String, GRPCStatus)
    case unknownNamespace(String)
    /// Not all nodes have a release that serves Swift workers.
    case oldCluster(GRPCStatus)
    /// The cluster refuses the worker for another reason.
    case refused(GRPCStatus)

    /// Nil for a failure that may pass by itself.
    init?(lasting status: GRPCStatus, namespace: String) {
        switch status.code {
        case .unauthenticated, .permissionDenied: self = .notAllowed(namespace: namespace, status)
        case .notFound: self = .unknownNamespace(namespace)
        case .unimplemented: self = .oldCluster(status)
        case .invalidArgument, .failedPrecondition: self = .refused(status)
        default: return nil
        }
    }

    public var description: String {
        switch self {
        case .invalid(let reason): "the worker cannot start: \(reason)"
        case .unreachable(let status):
            "no node has accepted the worker in time (\(status.message)): check its peers and its TLS settings, and "
                + "'raftoral status'"
        case .notAllowed(let namespace, let status):
            "the cluster does not accept the worker (\(status.message)): give it a token or a certificate with the role "
                + "'worker' in the namespace '\(namespace)'"
        case .unknownNamespace(let name):
            "the cluster has no namespace '\(name)': correct the name, or run 'raftoral namespace create \(name)'"
        case .oldCluster(let status):
            "the cluster does not serve Swift workers (\(status.message)): upgrade all its nodes to release 0.7 or later"
        case .refused(let status): "the cluster refuses the worker: \(status.message)"
        }
    }
}
