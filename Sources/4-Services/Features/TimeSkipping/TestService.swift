import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

/// `temporal.api.testservice.v1.TestService`, by which the test environments of Temporal's SDKs control the clock.
///
/// Only `raftoral test-server` serves it, so it has no row in proto/methods.toml, and other nodes do not know its paths. Each of its
/// messages is empty, or has a duration or a timestamp in field 1.
package enum TestService {
    /// Returns nil, and serves nothing, unless the node is a test server.
    package static func start(in workflows: Workflows, _ router: Router) -> (any GroupService)? {
        guard let start = workflows.node.configuration.development?.timeSkipping,
            let clock = workflows.node.environment.workflowClock as? WorkflowClock
        else { return nil }
        let skipper = TimeSkipper(workflows, clock, isLocked: start == .locked)

        func serve(_ method: String, _ handler: @escaping (any ServiceCall, _ milliseconds: Int64) -> Void) {
            router.server.unary("/temporal.api.testservice.v1.TestService/" + method) { unary, bytes in
                let call: any ServiceCall = unary
                guard let milliseconds = try? Self.milliseconds(in: Array(bytes)) else {
                    return call.fail(.invalidArgument, "the request of \(method) is malformed, or its time is negative")
                }
                handler(call, milliseconds)
            }
        }

        serve("LockTimeSkipping") { call, _ in skipper.lock(call) }
        serve("UnlockTimeSkipping") { call, _ in skipper.unlock(call) }
        serve("Sleep") { skipper.sleep($0, until: skipper.milliseconds + $1, unlocks: false) }
        serve("SleepUntil") { skipper.sleep($0, until: $1, unlocks: false) }
        serve("UnlockTimeSkippingWithSleep") { skipper.sleep($0, until: skipper.milliseconds + $1, unlocks: true) }
        serve("GetCurrentTime") { call, _ in
            var answer: [UInt8] = []
            answer.appendField(1, Temporal.Timestamp(milliseconds: skipper.milliseconds).encoded())
            call.respond(answer)
        }
        return skipper
    }

    /// A timestamp is encoded like the duration since 1970.
    private static func milliseconds(in request: [UInt8]) throws -> Int64 {
        var fields = ProtobufFields(request[...])
        var span = Temporal.Duration(milliseconds: 0)
        while let (number, value) = try fields.next() {
            if number == 1, case .bytes(let bytes) = value { span = try Temporal.Duration(decoding: Array(bytes)) }
        }
        guard span.seconds >= 0, span.nanos >= 0 else { throw ProtobufFields.Malformed() }
        return span.milliseconds
    }
}
