import RaftoralAccess
import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralReactor
import RaftoralRouter
import RaftoralTelemetry
import RaftoralTransport

/// Turns the ends of calls into lines of the audit log, or of the node's log if there is none. Confined to the loop.
///
/// A line has the code of an error and never its text, which may quote a payload.
package final class AuditTrail: Auditor {
    private let node: NodeContext
    private let logger: RaftoralLogger
    private let file: AuditFile?
    private let methods = Dictionary(uniqueKeysWithValues: Method.all.map { ($0.path, $0) })
    private var targets: [String: AuditTarget] = [:]

    /// The router keeps the trail. Call it before the cluster serves.
    /// - Parameter former: the trail of this node before it changed its group. It continues.
    @discardableResult
    package static func start(
        in cluster: Cluster, output: LineFile?, logger: RaftoralLogger, continuing former: AuditTrail? = nil
    ) -> AuditTrail {
        let trail = former ?? AuditTrail(cluster.node, output, logger)
        trail.file?.report(to: cluster.node.problems)
        cluster.router.auditor = trail
        cluster.router.server.makeRecord = { trail.begin($0, isHTTP: false) }
        return trail
    }

    private init(_ node: NodeContext, _ output: LineFile?, _ logger: RaftoralLogger) {
        self.node = node
        self.logger = logger
        file = output.map { AuditFile($0, of: node) }
    }

    package func close(completion: @escaping () -> Void) {
        if let file { file.close(completion: completion) } else { completion() }
    }

    /// A call that one node forwards to another has its line at the first.
    package func watches(_ method: Method) -> Bool { file == nil ? method.audit == .admin : method.role != .peer }

    package func begin(_ caller: Caller, isHTTP: Bool) -> AuditedCall {
        AuditedCall(caller, name: name(of: caller), isHTTP: isHTTP, onEnd: end)
    }

    private func name(of caller: Caller) -> CallerName? { node.configuration.access?.principal(of: caller) }

    private func end(_ call: AuditedCall, _ code: GRPCCode) {
        let method = methods[call.caller.path]
        let isDenied = code == .unauthenticated || code == .permissionDenied
        let isRefused = isDenied || code == .resourceExhausted
        let isChange = method?.isChange(overHTTP: call.isHTTP) ?? call.isHTTP
        guard isChange || isRefused, !isPassedOn(call) else { return }
        guard let file else {
            // `logRefusal` has a line for those that were denied.
            if let method, isChange, !isDenied, call.isHTTP || method.audit == .admin { log(call, of: method, code) }
            return
        }
        let kind: AuditFile.Kind = code == .ok ? .change : isRefused || !call.isRead ? .refusal : .failure
        guard kind != .refusal || file.admitsRefusal(code) else { return }
        var line = AuditLine(type: "audit", of: node)
        line.add(fields(of: call, code))
        line.add(target: method.map { target(of: call, $0) } ?? call.target)
        file.append(line.finish(), kind)
    }

    /// Nodes pass on a removal as a call of the same method. Without proof that a node calls, the claim hides no line.
    private func isPassedOn(_ call: AuditedCall) -> Bool {
        guard call.caller.path == ClusterServicePath.remove, case .decoded(let request) = call.request,
            (request as? RemoveRequest)?.isForwarded == true
        else { return false }
        return node.configuration.access?.isProvenPeer(call.caller) ?? false
    }

    private func fields(of call: AuditedCall, _ code: GRPCCode) -> AuditLine.Fields {
        // The key for a JWT may have arrived during the call.
        let name = call.name ?? name(of: call.caller)
        var fields: AuditLine.Fields = [("caller", name?.name ?? ""), ("callerType", name?.kind.rawValue ?? "none")]
        if name == nil, code == .unauthenticated, let owner = node.configuration.access?.name(of: call.caller) {
            fields = [("caller", owner), ("callerType", "expired")]
        }
        if let name, name.displayName != name.name { fields.append(("callerDisplayName", name.displayName)) }
        fields.append(("address", call.caller.remoteAddress.description))
        fields.append(("protocol", call.isHTTP ? "http" : "grpc"))
        return fields + [("method", call.caller.path), ("outcome", code.name)]
    }

    private func target(of call: AuditedCall, _ method: Method) -> AuditLine.Fields {
        if let known = targets[method.path] { return known.read(call) }
        let target = AuditTarget(method)
        targets[method.path] = target
        return target.read(call)
    }

    private func log(_ call: AuditedCall, of method: Method, _ code: GRPCCode) {
        func details() -> RaftoralLogger.Metadata {
            var details = RaftoralLogger.Metadata()
            for (key, value) in fields(of: call, code) + target(of: call, method) where !value.isEmpty {
                details[key] = AuditLine.bounded(value)
            }
            return details
        }
        // Each change that may have happened is to be found, so only the others pass the rate limit.
        guard call.isRead, [.ok, .cancelled, .deadlineExceeded, .unavailable].contains(code) else {
            return node.log(.notice, "change", details())
        }
        logger(.notice, "change", details())
    }
}

extension AuditedCall {
    /// False: the call cannot have reached its handler.
    fileprivate var isRead: Bool {
        switch request {
        case .unread, .refused: false
        case .decoded, .other: true
        }
    }
}

extension Method {
    fileprivate func isChange(overHTTP isHTTP: Bool) -> Bool {
        switch audit {
        case .admin, .change: true
        // The workers of SDKs speak gRPC, so this is a person or a script.
        case .work: isHTTP
        case .none: false
        }
    }
}
