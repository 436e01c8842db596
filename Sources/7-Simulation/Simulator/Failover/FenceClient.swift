import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralProtobuf

/// Writes and reads variables at each node of the old cluster in turn, and never learns of a promotion. It waits for no answer
/// before its next call, so calls are open whenever a node is paused or loses its lease.
final class FenceClient {
    /// Large values fill the segments of the log.
    var valueByteCount = 1
    private unowned let old: Simulation
    private let checker: FenceChecker
    private var connections: [Int: NodeClient] = [:]
    private var callCount = 0

    init(_ old: Simulation, _ checker: FenceChecker) { (self.old, self.checker) = (old, checker) }

    func begin() {
        let members = old.active
        guard !members.isEmpty else { return }
        let member = members[callCount % members.count]
        if callCount % 5 == 0 {
            send(GetRequest(key: "any"), to: member) { [checker] _ in
                checker.didReceiveAnswer(from: member.host, toWriteOf: nil)
            }
        } else {
            write(at: member)
        }
        old.world.schedule(after: .milliseconds(250)) { [unowned self] in begin() }
    }

    func write(at member: SimulatedMember) {
        let key = "write-\(callCount)"
        send(PutRequest(key: key, value: [UInt8](repeating: 1, count: valueByteCount)), to: member) { [checker] _ in
            checker.didReceiveAnswer(from: member.host, toWriteOf: key)
        }
    }

    private func send<Request: MethodRequest>(
        _ request: Request, to member: SimulatedMember, onAnswer: @escaping (Request.Answer) -> Void
    ) {
        callCount += 1
        let call = { (client: NodeClient) in
            client.call(Request.methodPath, request, Request.Answer.self, timeout: .seconds(30)) {
                if case .success(let answer) = $0 { onAnswer(answer) }
            }
        }
        if let known = connections[member.slot] { return old.operators.loop.deliver { call(known) } }
        old.operators.connect(to: member.address) { [self] in
            connections[member.slot] = $0
            call($0)
        }
    }

    func close() {
        old.operators.loop.deliver { [connections] in
            for slot in connections.keys.sorted() { connections[slot]?.close() }
        }
    }
}
