import RaftoralBase
import RaftoralTemporalMessages
import RaftoralTransport

// Handlers get and give links as URLs; events have them as messages.
extension Temporal.NexusLink {
    private static let typePrefix = "temporal.api.common.v1.Link."
    private static let urlPrefix = "temporal:///"

    /// Returns nil if no URL stands for such a link.
    init?(_ link: Temporal.Link) {
        var query: [(name: String, value: String)] = []
        let (type, path): (String, [String])
        switch link.variant {
        case .workflowEvent(let event):
            (type, path) = ("WorkflowEvent", [event.namespace, "workflows", event.workflowID, event.runID, "history"])
            switch event.reference {
            case .eventRef(let one):
                query = [
                    ("eventID", "\(one.eventID)"), ("eventType", one.eventType.title),
                    ("referenceType", "EventReference"),
                ]
            case .requestIDRef(let one):
                query = [
                    ("eventType", one.eventType.title), ("referenceType", "RequestIdReference"),
                    ("requestID", one.requestID),
                ]
            case nil: break
            }
        case .workflow(let run):
            (type, path) = ("Workflow", [run.namespace, "workflows", run.workflowID, run.runID])
            if !run.reason.isEmpty { query = [("reason", run.reason)] }
        case .activity(let run):
            (type, path) = ("Activity", [run.namespace, "activities", run.activityID, run.runID, "details"])
        case .nexusOperation(let run):
            (type, path) = (
                "NexusOperation", [run.namespace, "nexus-operations", run.operationID, run.runID, "details"]
            )
        case nil: return nil
        }
        let parameters = query.map { "\($0.name)=\(OutsideURL.escaped($0.value))" }.joined(separator: "&")
        self.init(
            url: Self.urlPrefix + (["namespaces"] + path).map(OutsideURL.escaped).joined(separator: "/")
                + (query.isEmpty ? "" : "?" + parameters), type: Self.typePrefix + type)
    }

    /// The link is nil if the URL is malformed, or refers to something outside of Temporal's API.
    var link: Temporal.Link? {
        guard url.hasPrefix(Self.urlPrefix), type.hasPrefix(Self.typePrefix) else { return nil }
        let parts = url.utf8.dropFirst(Self.urlPrefix.utf8.count).split(separator: UInt8(ascii: "?"), maxSplits: 1)
        let path = (parts.first?.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) ?? []).map {
            Self.unescaped(Array($0))
        }
        var query: [String: String] = [:]
        for parameter in parts.dropFirst().flatMap({ $0.split(separator: UInt8(ascii: "&")) }) {
            let pair = parameter.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
                .split(separator: UInt8(ascii: "="), maxSplits: 1).map { Self.unescaped(Array($0)) }
            if pair.count == 2 { query[pair[0]] = pair[1] }
        }
        guard path.count >= 5, path[0] == "namespaces", !(path + query.values).contains(where: { $0.utf8.contains(0) })
        else { return nil }
        let (namespace, id, runID) = (path[1], path[3], path[4])
        switch (String(type.dropFirst(Self.typePrefix.count)), path[2], path.dropFirst(5).joined(separator: "/")) {
        case ("WorkflowEvent", "workflows", "history"):
            return Self.reference(query).map {
                .init(variant: .workflowEvent(.init(namespace: namespace, workflowID: id, runID: runID, reference: $0)))
            }
        case ("Workflow", "workflows", ""):
            let reason = query["reason"] ?? ""
            return .init(variant: .workflow(.init(namespace: namespace, workflowID: id, runID: runID, reason: reason)))
        case ("Activity", "activities", "details"):
            return .init(variant: .activity(.init(namespace: namespace, activityID: id, runID: runID)))
        case ("NexusOperation", "nexus-operations", "details"):
            return .init(variant: .nexusOperation(.init(namespace: namespace, operationID: id, runID: runID)))
        default: return nil
        }
    }

    private static func reference(_ query: [String: String]) -> Temporal.Link.WorkflowEvent.Reference? {
        guard let type = Temporal.EventType(linkName: query["eventType"] ?? "") else { return nil }
        switch query["referenceType"] {
        case "EventReference":
            return Int64(query["eventID"] ?? "0").map { .eventRef(.init(eventID: $0, eventType: type)) }
        case "RequestIdReference": return .requestIDRef(.init(requestID: query["requestID"] ?? "", eventType: type))
        default: return nil
        }
    }

    private static func unescaped(_ bytes: [UInt8]) -> String {
        String(decoding: bytes.withUnsafeBytes { PercentEncoding.unescape($0) }, as: UTF8.self)
    }
}

extension Temporal.EventType {
    private static let byLinkName = Dictionary(
        (Int32(0)...100).map { (Self(rawValue: $0).title.lowercased(), Self(rawValue: $0)) }
    ) { first, _ in first }

    /// Some SDKs write `EVENT_TYPE_WORKFLOW_EXECUTION_STARTED`.
    fileprivate init?(linkName: String) {
        let name = linkName.dropFirst(linkName.hasPrefix("EVENT_TYPE_") ? 11 : 0).filter { $0 != "_" }
        guard let type = Self.byLinkName[name.lowercased()] else { return nil }
        self = type
    }
}
