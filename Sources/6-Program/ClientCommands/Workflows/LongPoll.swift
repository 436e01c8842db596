import RaftoralBase
import RaftoralClusterClient
import RaftoralProtobuf

/// Makes the calls of a command that waits, and repeats them through elections and restarts of nodes.
struct LongPoll {
    private let client: ClusterClient
    private let deadline: Nanoseconds
    private let timeout: ClientFailure

    /// - Parameters:
    ///   - seconds: the time for all calls together; nil for no limit.
    ///   - late: the start of the message when that time is over.
    init(_ client: ClusterClient, seconds: UInt64?, late: String) {
        self.client = client
        deadline = seconds.map { client.environment.clock.now + .seconds($0) } ?? .max
        timeout = ClientFailure("\(late) within \(seconds ?? 0) s.", .unavailable)
    }

    func call<Request: MethodRequest>(_ request: Request, kind: CallKind = .read) async throws(ClientFailure)
        -> Request.Answer
    {
        var hasWarned = false
        while client.environment.clock.now < deadline {
            do throws(ClientFailure) {
                return try await client.call(request, kind: kind, until: deadline)
            } catch {
                guard error.exit == .unavailable else { throw error }
                if !error.isTimeout, !hasWarned {
                    Console.error("! Retrying: \(error.text.prefix { $0 != "\n" })".escapingControls())
                    hasWarned = true
                }
            }
            await client.pause(.milliseconds(200))
        }
        throw timeout
    }
}
