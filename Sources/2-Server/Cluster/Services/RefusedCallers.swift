import RaftoralAccess
import RaftoralBase
import RaftoralTelemetry
import RaftoralTransport

extension NodeContext {
    /// Who the caller is, for a log line. Never its token.
    package func describe(_ caller: Caller) -> RaftoralLogger.Metadata {
        let name = configuration.access?.name(of: caller) ?? caller.identity.names.first
        return ["caller": "\(name ?? "unknown")", "address": "\(caller.remoteAddress)", "method": "\(caller.path)"]
    }

    func logRefusal(of caller: Caller, needing role: Method.Role, _ status: GRPCStatus) {
        let details = { [self] () -> RaftoralLogger.Metadata in
            describe(caller).merging(["neededRole": "\(role.text)", "reason": "\(status.message)"]) { $1 }
        }
        // Two kinds of lines, so that strangers cannot crowd out the worker that has the wrong role.
        if status.code == .permissionDenied {
            log(.warning, "refusing a caller that lacks the role", details())
        } else {
            log(.warning, "refusing a caller that is not known", details())
        }
    }
}

extension Method.Role {
    /// As proto/methods.toml writes it.
    fileprivate var text: String {
        switch self {
        case .anyone: "anyone"
        case .reader: "reader"
        case .application: "application"
        case .operator_: "operator"
        case .worker: "worker"
        case .readerOrWorker: "reader or worker"
        case .backup: "backup"
        case .admin: "admin"
        case .peer: "peer"
        case .peerOrReader: "peer or reader"
        case .peerOrAdmin: "peer or admin"
        }
    }
}
