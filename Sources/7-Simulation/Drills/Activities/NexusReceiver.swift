import RaftoralBase
import RaftoralSimulator

/// A server in the simulated network that keeps the requests of nodes.
final class NexusReceiver {
    struct Request {
        let header: [String: String]
        let query: String
        let body: String
    }

    let host: String
    /// The next responses for each path. After them it answers 200.
    var responses: [String: [OutsideResponse]] = [:]
    private(set) var requests: [String: [Request]] = [:]
    private let client: Exercise

    init(_ client: Exercise, name: String) {
        self.client = client
        host = "\(name).test"
        client.cluster.servers[host] = { [weak self] in self?.respond(to: $0) }
    }

    var origin: String { "http://\(host)" }

    /// Waits for the request with this number, which has to be the last one and to have these fields.
    @discardableResult
    func expect(_ path: String, number: Int = 1, _ fields: [String: String] = [:]) async throws -> Request {
        try await client.wait(for: "the requests to \(path)", toBe: number) { requests[path]?.count ?? 0 }
        let request = requests[path, default: []][number - 1]
        for name in fields.keys.sorted() {
            try client.expect("\(name) of \(path)", request.header[name], is: fields[name])
        }
        return request
    }

    private func respond(to request: OutsideRequest) -> OutsideResponse {
        let url = request.target.url
        let header = Dictionary(request.fields.map { ($0.name, $0.value) }) { "\($0), \($1)" }
        requests[url.path, default: []].append(
            Request(header: header, query: url.query, body: String(decoding: request.body, as: UTF8.self)))
        return responses[url.path, default: []].isEmpty
            ? .init(status: 200) : responses[url.path, default: []].removeFirst()
    }
}
