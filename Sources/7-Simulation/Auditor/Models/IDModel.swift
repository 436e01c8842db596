import RaftoralProtobuf
import RaftoralTemporalMessages

/// The chosen ids of one function's signals and updates: each stands for the first request under it.
package struct IDModel {
    package struct Request: Equatable {
        package let isUpdate: Bool
        package let id: String
        package let name: String
        package let value: String

        package init(isUpdate: Bool, id: String, name: String, value: String) {
            self.isUpdate = isUpdate
            self.id = id
            self.name = name
            self.value = value
        }
    }

    package enum Answer: Equatable {
        case acts
        /// With the run that has the first request.
        case repeats(runID: String)
        case refused
    }

    private var firsts: [(request: Request, runID: String)] = []

    package init() {}

    package var requests: [Request] { firsts.map(\.request) }

    package mutating func take(_ request: Request, in runID: String) -> Answer {
        guard
            let first = firsts.first(where: { $0.request.id == request.id && $0.request.isUpdate == request.isUpdate })
        else {
            firsts.append((request, runID))
            return .acts
        }
        return first.request == request ? .repeats(runID: first.runID) : .refused
    }

    /// The signals and the accepted updates among these events, in order.
    package static func requests(in events: [Temporal.HistoryEvent]) -> [Request] {
        events.compactMap { event -> Request? in
            switch event.attributes {
            case .workflowExecutionSignaledEventAttributes(let signal):
                return Request(
                    isUpdate: false, id: signal.requestID, name: signal.signalName,
                    value: Temporal.text(of: signal.input))
            case .workflowExecutionUpdateAcceptedEventAttributes(let update):
                let input = try? Temporal.Input(decoding: Temporal.Request(decoding: update.acceptedRequest).input)
                return Request(
                    isUpdate: true, id: update.protocolInstanceID, name: input?.name ?? "",
                    value: Temporal.text(of: input?.args ?? []))
            default: return nil
            }
        }
    }
}
