import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// An operator's JSON in the place of one version of a state. The preview and the correction derive it alike.
struct Correction: Sendable {
    private static let versionPrefix = "corrected-"

    /// `Payloads` with the new state.
    private let value: [UInt8]
    private let preview: PreviewCorrectionResponse

    static func hasMade(_ version: String) -> Bool { version.hasPrefix(versionPrefix) }

    /// It follows from the request, so that a repetition finds its own result.
    private static func version(after former: String, json: [UInt8]) -> String {
        var hash = StableHash()
        hash.add(former)
        hash.add(String(decoding: json, as: UTF8.self))
        return versionPrefix + String(hash.mixed, radix: 16)
    }

    private init(of stored: ReadObjectResponse, named name: String, json: [UInt8], holder: Execution?)
        throws(ExecutionRejection)
    {
        guard let state = stored.state else { throw .notFound("\(name) has no state: call a method that stores one") }
        var metadata = state.metadata
        let notes = metadata.removeValue(forKey: SDKName.notesKey) ?? []
        guard metadata == ["encoding": Array(Payload.jsonEncoding.utf8)] else {
            throw .precondition(
                "the state of \(name) has passed a codec or is not JSON, so the cluster cannot read it: "
                    + "change it by a method, or let the code accept it")
        }
        if let reason = holder?.call.obstacleToCorrection { throw .precondition(reason) }
        if let reason = ObjectID.problem(withStateByteCount: json.count { $0 > 0x20 }) {
            throw .invalid("the state of \(name) \(reason)")
        }
        let edit: StateEdit
        do throws(JSONFailure) { edit = try StateEdit(from: state.data, notes: notes, to: json) } catch {
            throw .invalid("the state of \(name) cannot be corrected to this JSON: \(error)")
        }
        if !edit.notes.isEmpty { metadata[SDKName.notesKey] = edit.notes }
        value = Temporal.Payloads(payloads: [Temporal.Payload(metadata: metadata, data: edit.data)]).encoded()
        if let reason = ObjectID.problem(withStateByteCount: value.count) {
            throw .invalid("the state of \(name) \(reason)")
        }
        preview = PreviewCorrectionResponse(
            version: stored.version,
            changes: edit.changes.map { StateChange(path: $0.path, before: $0.before, after: $0.after) },
            changeCount: UInt64(edit.changeCount), warnings: edit.warnings, restartsHolder: holder != nil)
    }

    static func register(on router: Router, _ objects: ObjectCalls) {
        router.serve { (call: any ServiceCall, request: PreviewCorrectionRequest) in
            objects.lookUp(request.object, in: request.namespaceName, for: call) { stored, namespace in
                let version = request.version.isEmpty ? stored.version : request.version
                let holder = namespace.keyLines.holder(of: request.object.text)
                derive(
                    request.state, from: stored, version, of: request.object, holder: holder, in: namespace, objects,
                    for: call
                ) {
                    call.respond($0.preview)
                }
            }
        }
        router.serve { (call: any ServiceCall, request: CorrectObjectRequest) in correct(request, objects, for: call) }
    }

    private static func correct(_ request: CorrectObjectRequest, _ objects: ObjectCalls, for call: any ServiceCall) {
        guard call.accept(unless: request.version.isEmpty ? "version is empty: give that of the preview" : nil) else {
            return
        }
        objects.lookUp(request.object, in: request.namespaceName, for: call) { stored, namespace in
            let response = CorrectObjectResponse(version: version(after: request.version, json: request.state))
            guard stored.version != response.version else { return call.respond(response) }
            // The engine judges the holder.
            derive(
                request.state, from: stored, request.version, of: request.object, holder: nil, in: namespace, objects,
                for: call
            ) {
                guard $0.preview.changeCount > 0 else {
                    return call.respond(CorrectObjectResponse(version: stored.version))
                }
                let command = ExecutionCommand.CorrectObject(
                    objectID: request.object.text, version: request.version, newVersion: response.version,
                    value: $0.value)
                objects.workflows.execute(.correctObject(command), in: namespace.name, for: call) { _ in response }
            }
        }
    }

    /// A large state takes too long for the loop, so a reader of the store compares it.
    private static func derive(
        _ json: [UInt8], from stored: ReadObjectResponse, _ version: String, of object: ObjectID,
        holder: LogIndex?, in namespace: Namespace, _ objects: ObjectCalls, for call: any ServiceCall,
        _ body: @escaping (Correction) -> Void
    ) {
        let workflows = objects.workflows
        guard workflows.engine.rules.operatesObjects else {
            return call.fail(.failedPrecondition, "corrections need the newest protocol level: upgrade all nodes")
        }
        guard stored.state == nil || stored.version == version else {
            return ExecutionRejection.otherVersion(of: object.title).fail(call)
        }
        let group = workflows.group.id
        workflows.runs.scan(for: call, of: namespace.number) {
            database throws(StorageError) -> Result<Correction, ExecutionRejection> in
            var run: Execution?
            if let holder { run = try? RunReader(database, group: group).runWithoutEvents(holder)?.get() }
            return Result { () throws(ExecutionRejection) in
                try Correction(of: stored, named: object.title, json: json, holder: run?.isRunning == true ? run : nil)
            }
        } completion: { (result: Result<Correction, ExecutionRejection>) in
            switch result {
            case .success(let correction): body(correction)
            case .failure(let rejection): rejection.fail(call)
            }
        }
    }
}

extension PreviewCorrectionRequest: ObjectRequest {}
extension CorrectObjectRequest: ObjectRequest {}
