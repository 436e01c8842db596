import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// The requests that clients and workers have sent to Temporal's API, and their responses. Each retry has a record of its own.
package final class Traffic {
    package final class Record {
        var request: [UInt8]
        let sentAt: Nanoseconds
        var result: Result<[UInt8], GRPCStatus>?
        var answeredAt = Nanoseconds.max
        /// A restore or a promotion has followed the request, so its response proves nothing.
        fileprivate(set) var isStale = false

        fileprivate init(_ request: [UInt8], sentAt: Nanoseconds) {
            self.request = request
            self.sentAt = sentAt
        }

        package func end(_ result: Result<[UInt8], GRPCStatus>, at time: Nanoseconds) {
            self.result = result
            answeredAt = time
        }

        var response: [UInt8]? { isStale ? nil : try? result?.get() }
        var acknowledgedAt: Nanoseconds? { response == nil ? nil : answeredAt }
        var isNotFound: Bool { if case .failure(let status) = result { status.code == .notFound } else { false } }
    }

    struct Exchange<Request: MethodRequest> {
        let request: Request
        let record: Record

        var response: Request.Answer? { record.response.flatMap { try? Request.Answer(decoding: $0) } }
    }

    private(set) var records: [String: [Record]] = [:]
    private(set) var hasGoneBack = false
    /// Tests of the rules change responses with it before their callers see them.
    package var distortion: (_ path: String, _ response: [UInt8]) -> [UInt8] = { $1 }

    package func begin(_ path: String, _ request: [UInt8], at time: Nanoseconds) -> Record {
        let record = Record(request, sentAt: time)
        if path.hasPrefix("/temporal.") { records[path, default: []].append(record) }
        return record
    }

    func timeHasGoneBack() {
        hasGoneBack = true
        for record in records.values.joined() { record.isStale = true }
    }

    /// The calls of one method in the default namespace, in the order in which they were sent.
    func all<Request: MethodRequest>(_: Request.Type) -> [Exchange<Request>] {
        records[Request.methodPath, default: []].compactMap { record in
            guard let request = try? Request(decoding: record.request), request.requestedNamespace == "default" else {
                return nil
            }
            return Exchange(request: request, record: record)
        }
    }

    /// The first request with each tag.
    func requests<Request: MethodRequest>(by tag: (Request) -> String) -> [String: Request] {
        Dictionary(all(Request.self).map { (tag($0.request), $0.request) }.filter { !$0.0.isEmpty }) { one, _ in one }
    }
}
