import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// Decides about every call before its handler sees it. From any thread; changes count for the next call.
///
/// Nodes prove that they are some by a certificate of the CA of the peers, or by the cluster token. Callers are known by
/// their certificate or by a bearer token. Without an access file callers may do everything but what is for nodes.
public final class AccessControl: @unchecked Sendable {
    // Unchecked, because `lock` guards what changes.
    private let lock = Lock()
    private var rules: Rules

    public static let tokenHeader = "raftoral-cluster-token"
    private static let authorizationHeader = "authorization"

    public struct Rules: Sendable, Equatable {
        /// Nil: callers may do everything but what is for nodes.
        public var policy: AccessPolicy?
        /// SHA-256 of each token that nodes may prove themselves by.
        public var clusterTokens: [[UInt8]]
        /// Nodes have certificates of their own CA.
        public var havePeersCertificates: Bool

        public init(policy: AccessPolicy? = nil, clusterTokens: [[UInt8]] = [], havePeersCertificates: Bool = false) {
            self.policy = policy
            self.clusterTokens = clusterTokens
            self.havePeersCertificates = havePeersCertificates
        }

        var needsProofOfPeers: Bool { !clusterTokens.isEmpty || havePeersCertificates || policy != nil }
    }

    public init(_ rules: Rules) { self.rules = rules }

    public func update(_ rules: Rules) { lock.withLock { self.rules = rules } }

    /// Nil: the call may continue. A path that is not in the table of methods needs the role `admin`.
    public func refusal(of caller: Caller) -> GRPCStatus? {
        refusal(of: caller, needing: Method.all.first { $0.path == caller.path }?.role ?? .admin)
    }

    /// Where a caller needs its role. One for the whole cluster always counts.
    package enum Scope: Equatable {
        case cluster
        case namespace(String)
        case any

        /// Names are bytes: two that only look the same are two namespaces.
        func isWithin(_ namespace: String) -> Bool {
            switch self {
            case .cluster: false
            case .namespace(let name): name.isExactly(namespace)
            case .any: true
            }
        }
    }

    package var hasNamespaceRoles: Bool { lock.withLock { rules.policy?.hasNamespaceRoles ?? false } }

    package func refusal(of caller: Caller, needing role: Method.Role, in scope: Scope = .cluster) -> GRPCStatus? {
        let rules = lock.withLock { self.rules }
        let roles: [AccessRole]
        switch role {
        case .anyone: return nil
        case .peer: return Self.isPeer(caller, rules) ? nil : Self.refusalOfPeer(caller)
        case .peerOrReader where Self.isPeer(caller, rules), .peerOrAdmin where Self.isPeer(caller, rules): return nil
        case .reader, .peerOrReader: roles = [.reader]
        case .operator_: roles = [.operator_]
        case .worker: roles = [.worker]
        case .readerOrWorker: roles = [.reader, .worker]
        case .backup, .admin, .peerOrAdmin: roles = [.admin]
        }
        return rules.policy.flatMap { Self.refusal(of: caller, roles: roles, in: scope, $0) }
    }

    /// What the access file calls the caller, or else its certificate; nil when it has shown nothing that is known.
    package func name(of caller: Caller) -> String? {
        let bearer = Self.bearerDigest(caller)
        var certified: String?
        for rule in lock.withLock({ rules.policy?.rules }) ?? [] {
            switch rule.subject {
            case .anyone: break
            case .token(let owner, let digest): if let bearer, Digest.isEqual(bearer, digest) { return owner }
            case .certificate(let owner):
                if caller.identity.names.contains(where: owner.isExactly) { certified = owner }
            }
        }
        return certified ?? caller.identity.names.first
    }

    private static func isPeer(_ caller: Caller, _ rules: Rules) -> Bool {
        if !rules.needsProofOfPeers || caller.identity.isPeer { return true }
        guard let token = caller.metadata[tokenHeader] else { return false }
        let digest = Digest.sha256(Array(token.utf8))
        return rules.clusterTokens.contains { Digest.isEqual($0, digest) }
    }

    private static func refusalOfPeer(_ caller: Caller) -> GRPCStatus {
        GRPCStatus(
            .unauthenticated,
            "\(caller.path) is for nodes of the cluster: start this node with the cluster's --cluster-token-file, "
                + "or with --peer-tls-cert of its CA")
    }

    private static func refusal(of caller: Caller, roles: [AccessRole], in scope: Scope, _ policy: AccessPolicy)
        -> GRPCStatus?
    {
        let bearer = bearerDigest(caller)
        let service = String(caller.path.split(separator: "/").first ?? "")
        var name: String?
        for rule in policy.rules {
            switch rule.subject {
            case .anyone: break
            case .token(let owner, let digest):
                guard let bearer, Digest.isEqual(bearer, digest) else { continue }
                name = owner
            case .certificate(let owner):
                guard caller.identity.names.contains(where: owner.isExactly) else { continue }
                name = owner
            }
            let isGranted = rule.grants.contains { grant in roles.contains { grant.covers($0, service, in: scope) } }
            if isGranted { return nil }
        }
        if let name {
            let place = if case .namespace(let namespace) = scope { " for the namespace '\(namespace)'" } else { "" }
            return GRPCStatus(
                .permissionDenied,
                "\(name) may not call \(caller.path): it needs the role \(roles.map(\.rawValue).joined(separator: " or "))\(place)"
            )
        }
        let reason =
            bearer == nil ? "a bearer token or a client certificate is needed" : "the bearer token is not known"
        return GRPCStatus(.unauthenticated, "\(reason) for \(caller.path)")
    }

    /// RFC 6750 §2.1.
    private static func bearerDigest(_ caller: Caller) -> [UInt8]? {
        guard let text = caller.metadata[authorizationHeader] else { return nil }
        let parts = text.split(separator: " ", omittingEmptySubsequences: true)
        guard parts.count == 2, parts[0].lowercased() == "bearer" else { return nil }
        return Digest.sha256(Array(parts[1].utf8))
    }
}
