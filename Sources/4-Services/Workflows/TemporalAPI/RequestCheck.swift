import RaftoralCRequestCheck
import RaftoralRouter

/// A call of Temporal's public API, served or not. The table is generated from proto/temporal/requests.toml.
struct PublicCall {
    let path: String
    /// Nil: the call is not served.
    let check: RequestCheck?
    /// What a call that is not served belongs to.
    let missingFeature: String?

    static let all: [PublicCall] = {
        var count = 0
        let start = raftoral_public_calls(&count)
        return UnsafeBufferPointer(start: start, count: count).map { call in
            PublicCall(
                path: String(cString: call.path), check: call.request.map { RequestCheck(type: $0) },
                missingFeature: call.missing_feature.map { String(cString: $0) })
        }
    }()

    /// By path.
    static let checks: [String: RequestCheck] = all.reduce(into: [:]) { $0[$1.path] = $1.check }

    /// Where users learn more about a missing feature.
    static let advice = #"see docs/temporal/temporal.md, "What does not work yet""#
}

/// Checks an encoded request against its public type, with the fields that the node does not decode. Unchecked, because it
/// points to constant data.
struct RequestCheck: @unchecked Sendable {
    let type: UnsafePointer<raftoral_message_type>

    /// Nil: the request may be decoded and stored.
    func refusal(of bytes: UnsafeRawBufferPointer) -> RequestRefusal? {
        withUnsafeTemporaryAllocation(
            of: UnsafePointer<raftoral_field_rule>?.self, capacity: Int(raftoral_request_depth_max) + 2
        ) { path in
            var hasNonASCIIKey = false
            let verdict = raftoral_check_request(
                type, bytes.baseAddress, bytes.count, path.baseAddress, &hasNonASCIIKey)
            if verdict == .accepted { return hasNonASCIIKey ? refusal(ofEquivalentKeysIn: Array(bytes)) : nil }
            return RequestRefusal(verdict, at: path.prefix { $0 != nil }.compactMap { $0?.pointee })
        }
    }
}

extension RequestRefusal {
    /// Of a longer path, a message shows this many fields at each end.
    private static let shownFieldCount = 5

    fileprivate init(_ verdict: raftoral_request_verdict, at rules: [raftoral_field_rule]) {
        let path = rules.map { String(cString: $0.name) }
        let count = Self.shownFieldCount
        let shown = path.count > 2 * count ? Array(path.prefix(count)) + ["…"] + Array(path.suffix(count)) : path
        let field = path.isEmpty ? "the request" : shown.joined(separator: ".")
        let rule = rules.last ?? raftoral_field_rule()
        let malformed = { (fault: String) in "\(field) \(fault): check the program that encoded the request" }
        let reason: String
        switch verdict {
        case .accepted, .malformed: reason = malformed("is cut off or is no protobuf")
        case .wrong_wire_type: reason = malformed("has the wrong wire type")
        case .duplicate: reason = malformed("occurs twice")
        case .invalid_text: reason = malformed("is not UTF-8")
        case .invalid_time: reason = malformed("is outside the range of protobuf's times")
        case .unknown_body: reason = malformed("is no message of the update protocol")
        case .too_deep:
            reason = "\(field) is nested more than \(raftoral_request_depth_max) levels deep: send fewer causes"
        case .too_long:
            reason = "\(Self.title(of: path)) length exceeds limit. \(field) may have at most \(rule.limit) bytes."
        case .too_many: reason = "\(field) may have at most \(rule.count_max) elements: send fewer"
        case .missing_feature:
            let feature = rule.missing_feature.map { String(cString: $0) } ?? ""
            reason = "Raftoral has no \(feature) yet, but the request sets \(field): \(PublicCall.advice)"
        }
        self.init(reason: reason, path: path, isForMissingFeature: verdict == .missing_feature)
    }

    /// What Temporal's messages call the field: `WorkflowId` for `workflow_id`, `TaskQueue` for `task_queue.name`.
    private static func title(of path: [String]) -> String {
        let name = path.last { $0 != "name" } ?? "name"
        return name.split(separator: "_").map { $0.prefix(1).uppercased() + String($0.dropFirst()) }.joined()
    }
}
