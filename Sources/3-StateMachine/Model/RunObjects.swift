import RaftoralBase
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralProtobuf

extension RunObjects {
    /// The failure of a call whose id another request has. Histories are read with it, and the runtime compares it.
    package static let usedIDFailure =
        "it has not started: a call with another method or input, or an ordinary workflow, has its id"
    /// The failure of a call whose run has yet to compare it with the first one of its id. The record's value has that input.
    package static let uncomparedFailure = "its id is in use, and the run compares the inputs"

    /// A JSON string with two letters for each byte, because the run's codec must not take the list for one of its values.
    /// - Parameter list: `temporal.api.common.v1.Payloads`.
    package static func value(ofFirstInput list: [UInt8]) -> Payload {
        let (quote, zero) = (UInt8(ascii: "\""), UInt8(ascii: "a"))
        var data = [quote]
        for byte in list { data += [zero + byte / 16, zero + byte % 16] }
        return Payload(data: data + [quote])
    }

    package static func firstInput(in value: Payload?) -> [Payload] {
        let digits: [UInt8] = (value?.data ?? []).dropFirst().dropLast().map { $0 &- UInt8(ascii: "a") }
        var list: [UInt8] = []
        for index in stride(from: 1, to: digits.count, by: 2) {
            let high: UInt8 = digits[index - 1] &* 16
            list.append(high &+ digits[index])
        }
        let payloads = (try? Temporal.Payloads(decoding: list))?.payloads ?? []
        return payloads.map { Payload($0) }
    }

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
