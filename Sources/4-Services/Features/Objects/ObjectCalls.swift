import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Serves `raftoral.ObjectService`.
struct ObjectCalls {
    /// Waiting calls in the description of an object.
    private static let describedWaiterCountMax = 100

    let workflows: Workflows

    func register(on router: Router) {
        router.serve(read)
        router.serve(describe)
        router.serve(list)
        router.serve(delete)
    }

    private func read(_ call: any ServiceCall, _ request: ReadObjectRequest) {
        lookUp(request.object, in: request.namespaceName, for: call) { stored, _ in call.respond(stored) }
    }

    /// The state and the line are of one moment. The store adds only how the calls have begun.
    private func describe(_ call: any ServiceCall, _ request: DescribeObjectRequest) {
        lookUp(request.object, in: request.namespaceName, for: call) { stored, namespace in
            let line = namespace.keyLines[request.object.text]
            guard let first = line.first else { return call.respond(DescribeObjectResponse(stored: stored)) }
            let holderCount = first.hasKey ? 1 : 0
            let runs: [LogIndex] = line.prefix(holderCount + Self.describedWaiterCountMax).map(\.run)
            let waiterCount = UInt64(line.count - holderCount)
            let group = workflows.group.id
            workflows.runs.scan(for: call, of: namespace.number) { database throws(StorageError) in
                try OpenCall.read(runs, RunReader(database, group: group))
            } completion: { (calls: [OpenCall?]) in
                call.respond(
                    DescribeObjectResponse(
                        stored: stored, holder: first.hasKey ? calls[0] : nil,
                        waiters: calls.dropFirst(holderCount).compactMap { $0 }, waiterCount: waiterCount))
            }
        }
    }

    private func list(_ call: any ServiceCall, _ request: ListObjectsRequest) {
        guard call.accept(unless: ObjectPage.problem(in: request)) else { return }
        enter(request.namespaceName, for: call) { namespace in
            let page = ObjectPage(request, in: namespace, of: workflows.group.id)
            workflows.runs.scan(for: call, of: namespace.number) { database throws(StorageError) in
                try page.read(from: database)
            } completion: {
                call.respond($0)
            }
        }
    }

    private func delete(_ call: any ServiceCall, _ request: DeleteObjectRequest) {
        lookUp(request.object, in: request.namespaceName, for: call) { _, namespace in
            let command = ExecutionCommand.DeleteObject(objectID: request.object.text, version: request.version)
            workflows.execute(.deleteObject(command), in: namespace.name, for: call)
        }
    }

    /// Reads a namespace linearizably. The call fails unless it has objects.
    private func enter(_ name: String, for call: any ServiceCall, _ body: @escaping (Namespace) -> Void) {
        workflows.read(name, for: call) { (namespace: Namespace) in
            if namespace.hasObjects { return body(namespace) }
            guard namespace.record.objectSupport == .disabled else {
                return call.failAsUnavailableEverywhere(
                    "namespace '\(name)' is being prepared for objects: try again in a few seconds")
            }
            call.fail(
                .failedPrecondition,
                "namespace '\(name)' has no objects, because it had workflow ids that begin with '\(ObjectID.prefix)' "
                    + "before the upgrade: use another namespace")
        }
    }

    private func lookUp(
        _ object: ObjectID, in name: String, for call: any ServiceCall,
        _ body: @escaping (ReadObjectResponse, Namespace) -> Void
    ) {
        guard call.accept(unless: object.requestProblem) else { return }
        enter(name, for: call) { _ in
            workflows.runs.lookUp(.standalone(.object, id: object.text, runID: ""), in: name, for: call) { run in
                guard let namespace = workflows.namespace(name, for: call) else { return }
                // The other side of a move may have a newer state.
                if let reason = namespace.obstacle(toReading: object.text, state: run.map { ObjectState($0) }) {
                    return call.failAsUnavailableEverywhere(reason)
                }
                guard let run else { return body(ReadObjectResponse(), namespace) }
                guard let stored = ReadObjectResponse(ObjectState(run)) else {
                    return call.fail(.internalError, "the state of '\(object.text)' cannot be read: ask another node")
                }
                body(stored, namespace)
            }
        }
    }
}

/// A request about one object.
protocol ObjectRequest: KeyedRequest {
    var objectClass: String { get }
    var key: String { get }
}

extension ReadObjectRequest: ObjectRequest {}
extension DescribeObjectRequest: ObjectRequest {}
extension DeleteObjectRequest: ObjectRequest {}

extension ObjectRequest {
    var object: ObjectID { ObjectID(className: objectClass, key: key) }
    var shardKey: ShardKey { .hash(StableHash.workflow(object.text, in: namespaceName)) }
}

extension ObjectID {
    /// A class is a workflow type, and has its limit.
    var requestProblem: String? { problem ?? Validation.name(className, "The class") }
}

extension ReadObjectResponse {
    fileprivate init?(_ state: ObjectState) {
        guard let value = (try? Temporal.Payloads(decoding: state.value))?.payloads.first else { return nil }
        self.init(
            state: ObjectValue(metadata: value.metadata, data: value.data), version: state.version,
            changedMilliseconds: state.changedMilliseconds)
    }
}

extension OpenCall {
    /// The name of a method, in the description of an object.
    private static let methodByteCountMax = 200

    /// Nil stands for a call that has been deleted meanwhile, or cannot be decoded.
    fileprivate static func read(_ runs: [LogIndex], _ reader: RunReader) throws(StorageError) -> [OpenCall?] {
        var calls: [OpenCall?] = []
        for index in runs {
            do { calls.append(try reader.run(index, byteCountMax: 0).map { OpenCall($0) }) } catch {
                if let error = error as? StorageError { throw error }
                calls.append(nil)
            }
        }
        return calls
    }

    private init(_ run: Execution) {
        var method = ""
        if case .workflowExecutionStartedEventAttributes(let start)? = run.history[1],
            let name = Payload(list: start.input), name.encoding == Payload.jsonEncoding
        {
            var reader = JSONReader(name.data[...])
            method = (try? reader.text()) ?? ""
        }
        self.init(
            workflowID: run.request.workflowID, runUUID: run.state.runID,
            method: method.hasNUL ? "" : method.shortened(to: Self.methodByteCountMax),
            startedMilliseconds: run.state.startedMilliseconds,
            callerWorkflowID: run.state.parent?.execution.workflowID ?? "")
    }
}
