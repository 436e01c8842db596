import RaftoralBase
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

/// The SDK of a workflow that calls `SystemEndpoint`, as the first page of its history names it.
struct CallerSDK {
    /// The fields of `History` and `WorkflowTaskCompletedMetadata`, which a node otherwise only passes on.
    private enum Field {
        static let events: UInt64 = 1
        static let sdkName: UInt64 = 3
        static let sdkVersion: UInt64 = 4
    }

    private var (name, version) = ("", "")

    /// Python's SDK 1.31 and 1.32 fail every workflow task that has a result with the mark of a system payload.
    var takesSystemPayloads: Bool {
        name != "temporal-python" || !(version.hasPrefix("1.31.") || version.hasPrefix("1.32."))
    }

    /// A worker states the name and the version only when they change.
    private init(history: [UInt8]) {
        for bytes in NumberedFields(history[...]).all(Field.events) {
            let event = try? Temporal.HistoryEvent(decoding: Array(bytes))
            guard case .workflowTaskCompletedEventAttributes(let task)? = event?.attributes else { continue }
            let metadata = NumberedFields(task.sdkMetadata[...])
            if metadata.has(Field.sdkName) { name = metadata.text(Field.sdkName) }
            if metadata.has(Field.sdkVersion) { version = metadata.text(Field.sdkVersion) }
        }
    }

    static func find(
        of start: Temporal.StartOperationRequest, in namespace: String, _ router: Router, timeout: Nanoseconds,
        completion: @escaping (Result<CallerSDK, GRPCStatus>) -> Void
    ) {
        guard case .workflowEvent(let caller)? = start.links.first?.link?.variant else {
            return completion(.success(CallerSDK(history: [])))
        }
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: namespace, execution: .init(workflowID: caller.workflowID, runID: caller.runID))
        router.call(request, timeout: timeout) { result in
            completion(result.map { CallerSDK(history: $0.history) })
        }
    }
}
