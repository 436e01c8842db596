import RaftoralBase

/// One request of HTTP/1.1 to a node, over a connection of its own.
final class HTTPPost: ConnectionHandler {
    private let completion: (_ status: Int?) -> Void
    private var response: [UInt8] = []

    private init(completion: @escaping (Int?) -> Void) { self.completion = completion }

    /// - Parameter completion: gets nil if no response arrives in time.
    static func send(
        to target: HostPort, _ path: String, fields: [String], json: String, _ environment: Environment,
        completion: @escaping (_ status: Int?) -> Void
    ) {
        let head = [
            "POST \(path) HTTP/1.1", "host: \(target)", "connection: close", "content-type: application/json",
            "content-length: \(json.utf8.count)",
        ]
        let request = Array((head + fields + ["", json]).joined(separator: "\r\n").utf8)
        environment.network.connect(to: target, timeout: NodeConnection.callTimeout) { result in
            guard let connection = try? result.get() else { return completion(nil) }
            connection.handler = HTTPPost(completion: completion)
            request.withUnsafeBytes { connection.write($0) }
            _ = environment.clock.schedule(after: NodeConnection.callTimeout) { connection.close() }
        }
    }

    func connectionDidRead(_ bytes: UnsafeRawBufferPointer) { response += bytes }

    func connectionDidDrain() {}

    func connectionDidClose(_ reason: NetworkError) {
        let words = String(decoding: response, as: UTF8.self).split(separator: " ", maxSplits: 2)
        completion(words.count == 3 ? Int(words[1]) : nil)
    }
}
