import RaftoralAuditor
import RaftoralBase
import RaftoralTemporalMessages

/// The server that hears of the ends of workflows, and answers operations. While the plan lasts, it loses and refuses some requests.
enum Webhooks {
    static let host = "hooks.test"
    static let origin = "http://\(host)"

    static func callback(_ tag: String) -> Temporal.Callback { .init(nexus: .init(url: "\(origin)/\(tag)")) }

    static func server(_ outside: Outside) -> SimulatedHTTPClient.Server {
        var random = outside.world.random("webhooks")
        return { request in
            let path = request.target.url.path
            // The spaces in the name of an operation arrive as %20.
            let operation = OperationName(String(path.dropFirst(Handler.service.count + 2).prefix { $0 != "%" }))
            let requestID = request.fields.first { $0.name == "nexus-request-id" }?.value
            let isOperation = path.hasPrefix("/\(Handler.service)/")
            if isOperation { outside.auditor.note(requestID: requestID ?? "", of: operation) }
            guard outside.isWindingDown || random.chance(perMille: 600) else {
                return random.chance(perMille: 500) ? nil : OutsideResponse(status: random.pick([400, 503]) ?? 0)
            }
            guard !isOperation else {
                return OutsideResponse(
                    status: 200, fields: [("content-type", "application/octet-stream")], body: Array(operation.tag.utf8)
                )
            }
            outside.auditor.note(webhook: origin + path)
            return OutsideResponse(status: 200)
        }
    }
}
