import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages

/// The request by which a worker reports about a task. Its token names the namespace, so the request need not.
package protocol TaskReport: MethodRequest {
    var namespace: String { get set }
    var taskToken: [UInt8] { get set }
}

extension Temporal.RespondWorkflowTaskCompletedRequest: TaskReport {}
extension Temporal.RespondWorkflowTaskFailedRequest: TaskReport {}
extension Temporal.RespondQueryTaskCompletedRequest: TaskReport {}
extension Temporal.RecordActivityTaskHeartbeatRequest: TaskReport {}
extension Temporal.RespondActivityTaskCompletedRequest: TaskReport {}
extension Temporal.RespondActivityTaskFailedRequest: TaskReport {}
extension Temporal.RespondActivityTaskCanceledRequest: TaskReport {}
extension Temporal.RespondNexusTaskCompletedRequest: TaskReport {}
extension Temporal.RespondNexusTaskFailedRequest: TaskReport {}

// Reading the task tokens that callers send. Nothing in a token is trusted: it only says where to look.
extension TemporalService {
    /// Nil: the call fails.
    func token(_ bytes: [UInt8], _ call: any ServiceCall) -> TaskToken? {
        if let token = ownToken(bytes) { return token }
        if EvictionToken(bytes) == nil { refuse(token: bytes, call) } else { endEviction(token: bytes, call) }
        return nil
    }

    /// Returns nil unless the bytes have the format of Raftoral's tokens.
    func ownToken(_ bytes: [UInt8]) -> TaskToken? {
        guard !bytes.isEmpty, let token = try? TaskToken(decoding: bytes) else { return nil }
        // The token of a query has no run, and a node's id in the place of the event.
        return token.run == 0 || (0..<Self.impossibleEventID).contains(token.scheduledEventID) ? token : nil
    }

    /// The refusal also makes a worker evict the run that has completed the task. The leader hears of the answer like that of a query.
    private func endEviction(token: [UInt8], _ call: any ServiceCall) {
        call.fail(
            .notFound, "the cluster was restored, and this task only made the worker evict the run: no action is needed"
        )
        var answer = Temporal.RespondQueryTaskCompletedRequest(taskToken: token)
        answer.namespace = namespace
        workflows.router?.call(answer, timeout: .milliseconds(StaleCaches.answerMillisecondsMax)) { _ in }
    }

    /// Gives `body` the namespace of a workflow task, an activity or a query; nil when the token tells none.
    func findNamespace(ofTask bytes: [UInt8], _ call: any ServiceCall, _ body: @escaping (String?) -> Void) {
        guard let token = try? TaskToken(decoding: bytes) else {
            guard let foreign = TemporalToken(bytes) else { return body(nil) }
            return workflows.read(for: call) { _ in
                // A spread namespace would refuse the lookup of a workflow id that is outside its range.
                fetch(.workflow(id: "", runID: foreign.runID), for: call) {
                    body(engine.cache[RunName.runID(UTF8Key(foreign.runID))]?.namespaceName)
                }
            }
        }
        guard token.run > 0 else { return findNamespace(number: .init(exactly: token.workflowHash), call, body) }
        if let run = engine.cache[token.run] { return body(namespaceName(of: run, token)) }
        workflows.read(for: call) { _ in
            fetch(.index(token.run), for: call) {
                body(engine.cache[token.run].flatMap { namespaceName(of: $0, token) })
            }
        }
    }

    /// A lookup in any namespace of this group brings the run into the cache, whichever namespace it has.
    private func fetch(_ name: Runs.Name, for call: any ServiceCall, _ body: @escaping () -> Void) {
        guard let owned = engine.namespaces[defaultNamespace] ?? engine.namespaces.all.first else { return body() }
        runs.lookUp(name, in: owned.name, for: call) { _ in body() }
    }

    package func findNamespace(number: Namespace.Number?, _ call: any ServiceCall, _ body: @escaping (String?) -> Void)
    {
        guard let number else { return body(nil) }
        if let known = engine.namespaces[number: number] { return body(known.name) }
        workflows.read(for: call) { body($0.namespaces[number: number]?.name) }
    }
}
