import RaftoralBase
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages

extension RunObjects {
    /// The failure of a call whose id another request has. Histories are read with it, and the runtime compares it.
    package static let usedIDFailure =
        "it has not started: a call with another method or input, or an ordinary workflow, has its id"

    /// What the ids of the run's calls and the keys of its children derive from.
    package var base: String { keys.isEmpty ? origin : keys }

    package var byteCount: Int { arguments.reduce(held.utf8.count + (state?.byteCount ?? 0)) { $0 + $1.byteCount } }
}

extension ObjectID {
    /// The whole workflow id of a call, in UTF-8.
    package static let wholeIDByteCountMax = 1_000
    /// The state of an object, before and after its codec.
    package static let objectStateByteCountMax = 1 << 20

    /// Continues the words "the state of 'id'".
    package static func problem(withStateByteCount count: Int) -> String? {
        guard count > objectStateByteCountMax else { return nil }
        return "would have \(count) bytes, and may have \(objectStateByteCountMax): divide it among several keys"
    }

    /// Also takes a whole workflow id, because handles and errors show that.
    package func workflowID(ofCallOrWhole id: String) -> String {
        id.utf8.starts(with: workflowID(ofCall: "").utf8) ? id : workflowID(ofCall: id)
    }

    /// Whether it has the form of a call's id, which may be longer than the ids of Swift workflows.
    package static func isLongID(_ workflowID: String) -> Bool {
        workflowID.utf8.count <= wholeIDByteCountMax && text(ofCall: workflowID) != nil
    }
}

extension ReadObjectRequest {
    package init(_ object: ObjectID, in namespace: String) {
        self.init(namespace: namespace, objectClass: object.className, key: object.key)
    }
}

extension ReadObjectResponse {
    /// Nil: the key has no state.
    package var payload: Payload? { state.map { Payload(Temporal.Payload(metadata: $0.metadata, data: $0.data)) } }
}

extension WorkflowRun {
    /// - Parameter state: nil if the key has none.
    package func takeKey(with state: Payload?) {
        objects.hasKey = true
        objects.state = state
        feed = nil
    }

    package func allowsLongID(_ workflowID: String) -> Bool { followsContract && ObjectID.isLongID(workflowID) }
}
