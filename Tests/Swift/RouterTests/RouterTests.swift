import RaftoralAccess
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralReactor
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

/// The steps between a connection and a handler, over a loopback reactor.
final class RouterTests: XCTestCase {
    private final class Member: RoutedGroup {
        let isSlow = false
        let slack: Nanoseconds = 0
        let clusterID = "cluster"
        let leader: NodeID = 1
        var isLeader = false
        var leaderAddress: HostPort?
        let clusterFloor: String? = nil
        var groupFloor: String?
        let upgradeAdvice: String? = nil
        let isRunning = true
        private(set) var answer: [UInt8] = []
        private(set) var trailers = Metadata()
        var served: [String] = []
        private(set) var address = HostPort(host: "127.0.0.1", port: 0)
        private(set) lazy var router = Router(server: server, group: self, environment: environment, limits: limits)
        let environment: Environment
        private let loop: EventLoop
        private let server: GRPCServer
        private var limits = Limits()
        private var listener: (any Listener)?

        init(_ loop: EventLoop, policy: String? = nil) throws {
            self.loop = loop
            environment = loop.environment(disk: FileDisk(), randomSeed: 1)
            limits.node.proposalTimeoutMilliseconds = 50
            server = GRPCServer(clock: environment.clock, turns: environment.turns, limits: limits.wire)
            router.hasNamespace = { ["default", "shop"].contains($0) }
            router.serve { [unowned self] (call, request: Temporal.DescribeTaskQueueRequest) in
                served.append(call.callID)
                call.fail(.notFound, "no queue")
            }
            router.serve { (call, _: PutRequest) in call.respond(PutResponse(revision: 1)) }
            router.serve { (call, _: EndBackupRequest) in call.respond([]) }
            router.refuse("/other.Service/Method", with: GRPCStatus(.unimplemented, "not here"))
            router.open(access: try policy.map { AccessControl(.init(policy: try AccessPolicy(parsing: $0))) })
            listener = try environment.network.listen(on: address, accept: server.accept)
            address = try XCTUnwrap(listener?.address)
        }

        func makeRequestID() -> String { "forwarded" }

        func ask(_ path: String, _ request: [UInt8] = []) throws -> GRPCStatus {
            let channel = GRPCChannel(
                network: environment.network, clock: environment.clock, turns: environment.turns, target: address,
                limits: limits.wire, random: SeededRandom(seed: 1))
            defer { channel.close() }
            var status: GRPCStatus?
            let call = channel.unary(path, request, timeout: .seconds(120), waitForReady: false) { [self] result in
                answer = (try? result.get()) ?? []
                if case .failure(let failure) = result { status = failure } else { status = GRPCStatus(.ok, "") }
            }
            loop.run(until: { status != nil })
            trailers = call.responseTrailers
            return try XCTUnwrap(status)
        }

        func describeQueue(namespace: String = "default") throws -> GRPCStatus {
            let request = Temporal.DescribeTaskQueueRequest(namespace: namespace)
            return try ask(Temporal.DescribeTaskQueueRequest.methodPath, request.encoded())
        }
    }

    private func makeLoop() throws -> EventLoop {
        let loop = try EventLoop()
        closing.append(loop)
        return loop
    }

    private var closing: [EventLoop] = []

    override func tearDown() { for loop in closing { loop.close() } }

    func test_theLeaderAnswersWhicheverNodeIsAsked() throws {
        let loop = try makeLoop()
        let (leader, follower) = (try Member(loop), try Member(loop))
        leader.isLeader = true
        // The call waits until a leader is known.
        _ = follower.environment.clock.schedule(after: .milliseconds(30)) { follower.leaderAddress = leader.address }
        XCTAssertEqual(try follower.describeQueue().message, "no queue")
        XCTAssertEqual(try leader.describeQueue().message, "no queue")
        XCTAssertEqual(leader.served, ["forwarded", ""])
        XCTAssertEqual(follower.served, [])
    }

    func test_theFloorAndTheNamespaceKeepACallFromItsHandler() throws {
        let member = try Member(try makeLoop())
        member.isLeader = true
        XCTAssertEqual(try member.describeQueue(namespace: "other").message, "Namespace other is not found.")
        member.groupFloor = "upgrade node 3"
        for status in [try member.describeQueue(), try member.ask(PutRequest.methodPath)] {
            XCTAssertEqual(status.code, .unavailable)
            XCTAssertEqual(status.message, "upgrade node 3")
        }
        XCTAssertEqual(member.served, [])
        XCTAssertEqual(try member.ask(EndBackupRequest.methodPath).code, .ok)
        XCTAssertEqual(try member.ask(PutRequest.methodPath, [0xFF]).code, .invalidArgument)
    }

    func test_onlyMethodsOfTheLeaderCanBeForwarded() throws {
        let request = ForwardedCall(method: PutRequest.methodPath, request: [], callID: "id")
        let member = try Member(try makeLoop())
        XCTAssertEqual(try member.ask(ForwardedCall.methodPath, request.encoded()).code, .ok)
        XCTAssertEqual(try ForwardedAnswer(decoding: member.answer).code, UInt32(GRPCCode.unimplemented.rawValue))
    }

    func test_rolesComeFromTheTable() throws {
        let member = try Member(try makeLoop(), policy: "anyone reader")
        member.isLeader = true
        XCTAssertEqual(try member.describeQueue().code, .notFound)
        XCTAssertEqual(try member.ask(PutRequest.methodPath).code, .unauthenticated)
        XCTAssertEqual(try member.ask("/other.Service/Method").message, "not here")
        XCTAssertEqual(try member.ask("/other.Service/Unknown").code, .unimplemented)
    }

    func test_aRoleForOneNamespaceHoldsOnlyThere() throws {
        let member = try Member(try makeLoop(), policy: "anyone admin:shop")
        member.isLeader = true
        XCTAssertEqual(try member.describeQueue(namespace: "shop").message, "no queue")
        for namespace in ["default", "", "unknown"] {
            XCTAssertEqual(try member.describeQueue(namespace: namespace).code, .unauthenticated, namespace)
        }
        XCTAssertEqual(try member.ask(PutRequest.methodPath).code, .unauthenticated, "variables belong to the cluster")
        XCTAssertEqual(member.served.count, 1)
    }

    func test_aRoleDoesNotHoldInANamespaceThatOnlyLooksTheSame() throws {
        let member = try Member(try makeLoop(), policy: "anyone admin:caf\u{E9}")
        XCTAssertEqual(try member.describeQueue(namespace: "caf\u{E9}").code, .notFound)
        XCTAssertEqual(try member.describeQueue(namespace: "cafe\u{301}").code, .unauthenticated)
    }

    func test_theNamespaceOfATokenNeedsItsRole() throws {
        let member = try Member(try makeLoop())
        typealias Request = Temporal.RespondActivityTaskCompletedRequest
        member.router.serve { (call, request: Request) in call.fail(.aborted, request.namespace) }.namespaceOfTask = (
            { $2(String(decoding: $1.taskToken, as: UTF8.self)) }, { $0.namespace = $1 }
        )
        member.router.open(access: AccessControl(.init(policy: try AccessPolicy(parsing: "anyone worker:shop"))))
        XCTAssertEqual(
            try member.ask(Request.methodPath, Request(taskToken: Array("shop".utf8)).encoded()).message, "shop")
        XCTAssertEqual(
            try member.ask(Request.methodPath, Request(taskToken: Array("bank".utf8)).encoded()).code, .unauthenticated)
    }

    func test_aNamespaceThatShedsLoadRefusesTheStartsOfItsOwnCallersUnread() throws {
        let member = try Member(try makeLoop())
        let (admission, path) = (member.router.admission, Temporal.StartWorkflowExecutionRequest.methodPath)
        member.router.serve { (call, _: Temporal.StartWorkflowExecutionRequest) in call.fail(.aborted, "served") }
        func flood() { admission.wait(ModelNode.Call(), .start, of: "shop", byteCount: 20_000) {} }
        func start(in namespace: String, garbage: [UInt8] = [], role: String = "admin") throws -> GRPCStatus {
            member.router.open(access: AccessControl(.init(policy: try AccessPolicy(parsing: "anyone \(role)"))))
            // This hook runs just before the decision, so the flood has not paused even on a slow machine.
            member.router.server.authorizePatiently { _ in
                flood()
                return nil
            }
            return try member.ask(
                path, Temporal.StartWorkflowExecutionRequest(namespace: namespace).encoded() + garbage)
        }
        XCTAssertEqual(try start(in: "shop", garbage: [0xFF]).code, .invalidArgument)
        for _ in 0..<8_000 { flood() }
        XCTAssertEqual(
            try start(in: "shop", garbage: [0xFF]),
            GRPCStatus(.resourceExhausted, "namespace shop overloads the node: try again later"))
        let details = try XCTUnwrap(member.trailers.bytes("grpc-status-details-bin").first)
        XCTAssertEqual(NumberedFields(details[...]).parts(3).first?.parts(2).first?.number(1), 3, "SYSTEM_OVERLOADED")
        XCTAssertEqual(try start(in: "default").message, "served")
        XCTAssertEqual(try start(in: "shop", role: "admin:default").code, .unauthenticated)
    }

    func test_aNodeCatchesUpBeforeItDeniesANamespace() throws {
        let member = try Member(try makeLoop())
        member.isLeader = true
        member.router.catchUp = { [unowned member] _, body in
            member.router.hasNamespace = { $0 == "new" }
            body()
        }
        XCTAssertEqual(try member.describeQueue(namespace: "new").message, "no queue")
    }

    func test_movedIsACaseAndNoSentence() {
        var reworded = GRPCStatus.moved
        reworded.message = "try again"
        XCTAssertTrue(reworded.isMoved)
        XCTAssertFalse(GRPCStatus(.unavailable, GRPCStatus.moved.message).isMoved)
    }

    func test_aShardRouteHoldsForAMethodThatIsServedLater() throws {
        let member = try Member(try makeLoop())
        member.router.rangeOfName = { _ in HashRange(first: 0, last: 7) }
        member.router.declare(ShardRoute<DescribeWorkflowRequest>.one { _ in .hash(8) })
        member.router.serve { (call, _: DescribeWorkflowRequest) in call.fail(.notFound, "not in this shard") }
        var failure: GRPCStatus?
        member.router.call(DescribeWorkflowRequest(), timeout: nil) {
            if case .failure(let status) = $0 { failure = status }
        }
        XCTAssertEqual(failure?.isMoved, true)
    }
}
