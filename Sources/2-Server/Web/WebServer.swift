import RaftoralBase
import RaftoralCluster
import RaftoralProtoJSON
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTransport

/// Answers the requests on a node's port that are not gRPC: the files of the page, and calls in JSON. Confined to the loop.
///
/// A connection's first bytes tell HTTP/1.1 from HTTP/2, and within HTTP/2 the content type tells gRPC from the rest. A
/// request becomes an encoded message, and takes the way of a gRPC call through the router.
///
/// - http-parser reads HTTP/1.1. It parses bytes from memory, so TLS, client certificates and the budgets of
///   connections are those of gRPC. A server library needs a socket of its own, and so a second copy of each byte
///   behind TLS. Debian 12 maintains http-parser and has no llhttp, its successor. Only `HTTP1RequestReader` knows the
///   library.
/// - Routes and JSON come from descriptors. A new call needs no code for HTTP. For Temporal's services they are the
///   public descriptors, which `make proto` takes from the Python SDK, because the node's own messages have bytes in
///   the place of payloads and failures.
/// - The JSON reader is our own, and builds no tree. It copies numbers and payloads as they are written, so no digit is
///   lost. The runtimes of protobuf that read JSON know no shorthand for payloads. A test compares it with Python's
///   protobuf on random messages.
package final class WebServer {
    /// Parameters in the query of one URL.
    static let parameterCountMax = 64

    private static let startPath = "/temporal.api.workflowservice.v1.WorkflowService/StartWorkflowExecution"

    private let node: NodeContext
    private let router: Router
    private let browsers: BrowserGuard
    private lazy var files = PageFiles(node.configuration.codecServers)

    /// The node's server keeps it until it has drained.
    package static func start(in cluster: Cluster) {
        guard cluster.node.configuration.servesHTTP else { return }
        cluster.router.server.serveHTTP = WebServer(cluster.node, cluster.router).serve
        cluster.router.server.makeHTTPRecord = { [weak router = cluster.router] in
            router?.auditor?.begin($0, isHTTP: true)
        }
    }

    private init(_ node: NodeContext, _ router: Router) {
        self.node = node
        self.router = router
        browsers = BrowserGuard(node.configuration, at: node.address)
    }

    private func serve(_ exchange: HTTPExchange) {
        let (head, target) = (exchange.head, RequestTarget(exchange.head.target))
        let verb = head.method == "HEAD" ? "GET" : head.method
        let file = PageFiles.name(of: target)
        let fail = { [self] (code: GRPCCode, reason: String) in
            exchange.fail(GRPCStatus(code, reason), transcoder(for: head, target))
        }
        if let reason = browsers.refusal(of: head, isForAPI: file == nil) {
            node.log(
                .warning, "refusing a request that another website may have sent",
                ["address": "\(exchange.remoteAddress)", "reason": "\(reason)"])
            router.server.countForeignRequest()
            // The path is not known to be one of ours, and may hold a secret.
            exchange.record = router.auditor?.begin(exchange.caller(of: "/"), isHTTP: true)
            guard file != nil, head["accept"]?.hasPrefix("text/html") == true else {
                return fail(.permissionDenied, reason)
            }
            let text = "Raftoral cannot show its web UI.\n\n\(reason)\n"
            return exchange.respond(HTTPResponse(status: 403, text: text), as: .permissionDenied)
        }
        if let file {
            guard node.configuration.servesPage else {
                return fail(.notFound, "this node serves no web UI (--headless)")
            }
            guard verb == "GET" else { return fail(.unimplemented, "this path takes GET") }
            guard let response = files.response(file, to: head) else {
                return fail(.notFound, "the web UI has no such file")
            }
            return exchange.respond(response)
        }
        guard target.parameters.count <= Self.parameterCountMax else {
            return fail(.invalidArgument, "the URL has more than \(Self.parameterCountMax) parameters: send fewer")
        }
        if router.serveOtherHTTP(exchange, target) { return }
        switch APIRoutes.shared.find(verb, target) {
        case .found(let match):
            guard let method = router.unaryMethod(match.method.path), method.role != .peer else {
                return fail(.notFound, "\(match.method.path) is not served over HTTP")
            }
            admit(exchange, to: method, match, target)
        case .otherVerbs(let verbs): fail(.unimplemented, "this path takes \(verbs.joined(separator: " or "))")
        case .unknown: fail(.notFound, "Not Found: no call has this path. See docs/temporal/http.md")
        }
    }

    /// Temporal takes its options from the query, or from the names of media types.
    private func transcoder(for head: HTTPRequestHead, _ target: RequestTarget) -> Transcoder {
        var transcoder = Transcoder(
            schema: APIRoutes.shared.schema, requestByteCountMax: node.limits.wire.messageByteCountMax)
        let options = { (name: String) in head[name]?.split(separator: "+") ?? [] }
        transcoder.isPretty = target.has("pretty") || options("accept").contains("pretty")
        transcoder.writesShorthand =
            !target.has("noPayloadShorthand") && !options("accept").contains("no-payload-shorthand")
        if !transcoder.writesShorthand { transcoder.shorthandReading = .withoutMetadata }
        if options("content-type").contains("no-payload-shorthand") { transcoder.shorthandReading = .never }
        return transcoder
    }

    /// The caller has chosen the workflow id, so a function's keys shall survive a lost start.
    private static func askForSeed(in request: inout [UInt8]) {
        var fields = ProtobufFields(request[...])
        var (header, others, start) = ([UInt8](), [UInt8](), 0)
        while let (number, value) = try? fields.next() {
            let end = request.count - fields.leftByteCount
            if number == StartField.header, case .bytes(let bytes) = value {
                header += bytes
            } else {
                others += request[start..<end]
            }
            start = end
        }
        request = others
        request.appendField(StartField.header, header.setting(header: SDKName.seedHeader))
    }

    private func admit(_ exchange: HTTPExchange, to method: Method, _ match: APIRoutes.Match, _ target: RequestTarget) {
        let transcoder = transcoder(for: exchange.head, target)
        let caller = exchange.caller(of: method.path)
        exchange.record = router.auditor?.begin(caller, isHTTP: true)
        if let refusal = router.server.admit(exchange, of: caller) { return exchange.fail(refusal, transcoder) }
        exchange.readBody { [self] body in
            let call = HTTPCall(exchange, of: caller, answer: match.method.answer, transcoder, node.clock)
            // A call that the node does not serve has no descriptors, and the router says what is missing.
            guard let type = match.method.request else { return router.receive(call, of: method, request: []) }
            do throws(JSONFailure) {
                // The path overrides the query, and that the body.
                var request = match.hasBody ? try transcoder.message(type, json: body) : []
                request = try transcoder.setting(target.parameters, in: request, type)
                request = try transcoder.setting(match.bindings, in: request, type)
                if method.path == Self.startPath { Self.askForSeed(in: &request) }
                call.principal = router.identify?(caller) ?? []
                call.begin(method, request: request, in: router)
            } catch {
                call.fail(.invalidArgument, error.description)
            }
        }
    }
}
