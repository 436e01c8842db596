import FoundationEssentials
import RaftoralAccess
import RaftoralArchive
import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralNode
import RaftoralReactor
import RaftoralTelemetry
import RaftoralTransport
import RaftoralWeb

/// What operators and their tools ask a node over HTTP/1.1: metrics, health, version, state. Confined to its loop.
///
/// It can listen before there is a node, so that whoever watches the process sees that it starts. It asks for no
/// credentials: bind it to an address that only operators reach.
package final class AdminServer {
    /// Where it listens; the port is the one that was taken when 0 was asked for.
    package var address: HostPort { listener.address }
    /// Nil while it starts.
    package var node: Node?
    var standby: Standby?
    let standbyProblems = NodeProblems()

    private let loop: EventLoop
    private let listener: AdminListener

    package init(on loop: EventLoop, address: HostPort, for configuration: NodeConfiguration, logger: RaftoralLogger)
        throws(NetworkError)
    {
        self.loop = loop
        listener = try AdminListener(
            address: address, limits: configuration.limits.admin, network: loop.adminNetwork, clock: loop.clock,
            turns: loop.turns)
        listener.sourceFilter = configuration.sourceFilter(clock: loop.clock, logger: logger)
        listener.refusal = { [browsers = BrowserGuard(configuration, at: address)] head, path in
            ServedNetworks.probePaths.contains(path) ? nil : browsers.refusal(of: head, isForAPI: false)
        }
        listener.page = { [weak self] in self?.answer($0) }
    }

    package func close() { listener.close() }

    private func answer(_ path: String) -> HTTPResponse {
        switch path {
        case "/metrics": return metrics
        case "/startupz": return node == nil && standby == nil ? starting : HTTPResponse(text: "ok\n")
        case "/livez": return HTTPResponse(text: "ok\n")
        case "/readyz": return readiness
        case "/version": return json(VersionPage(version: Version.text, nodeID: node?.id.rawValue))
        case "/debug/state": return node.map { json(StatePage($0)) } ?? starting
        case "/": return HTTPResponse(text: "/metrics\n/startupz\n/livez\n/readyz\n/version\n/debug/state\n")
        default: return HTTPResponse(status: 404, text: "There is no such page; / lists those that are.\n")
        }
    }

    private var starting: HTTPResponse {
        HTTPResponse(status: 503, text: standby == nil ? "the node is starting\n" : "this is a standby\n")
    }

    private var readiness: HTTPResponse {
        if let standby {
            return standby.unreadyReason.map { HTTPResponse(status: 503, text: $0 + "\n") }
                ?? HTTPResponse(text: "ok, as a standby\n")
        }
        guard let node else { return starting }
        let reasons = node.unreadyReasons
        guard !reasons.isEmpty else {
            return HTTPResponse(text: node.diskProblem.map { "ok, but \($0)\n" } ?? "ok\n")
        }
        return HTTPResponse(status: 503, text: reasons.map { $0 + "\n" }.joined())
    }

    private var metrics: HTTPResponse {
        var exposition = Exposition()
        node?.collect(into: &exposition)
        standby?.collect(into: &exposition)
        standbyProblems.collect(into: &exposition)
        loop.collect(into: &exposition)
        ProcessMetrics.collect(into: &exposition)
        exposition.counter("raftoral_admin_requests_total", "Requests to this listener.", listener.requestCount)
        return HTTPResponse(contentType: Exposition.contentType, text: exposition.text)
    }

    private func json(_ page: some Encodable) -> HTTPResponse {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        do {
            let data = try encoder.encode(page)
            return HTTPResponse(contentType: "application/json", text: String(decoding: data, as: UTF8.self) + "\n")
        } catch {
            return HTTPResponse(status: 500, text: "\(error)\n")
        }
    }
}

private struct VersionPage: Encodable {
    var version: String
    var nodeID: UInt64?
}

/// The node's own view, as `ClusterService/Status` tells it, and what keeps it from being ready.
private struct StatePage: Encodable {
    private let view: ClusterView
    private let unreadyReasons: [String]

    private enum Keys: CodingKey { case isReady, unreadyReasons }

    init(_ node: Node) {
        view = ClusterView(node.status)
        unreadyReasons = node.unreadyReasons
    }

    func encode(to encoder: any Encoder) throws {
        try view.encode(to: encoder)
        var more = encoder.container(keyedBy: Keys.self)
        try more.encode(unreadyReasons.isEmpty, forKey: .isReady)
        try more.encode(unreadyReasons, forKey: .unreadyReasons)
    }
}
