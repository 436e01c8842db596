import RaftoralProtobuf
import RaftoralTransport

/// Calls to one namespace of Temporal or of Raftoral. A call is repeated while its failure may pass, so it must be idempotent.
package protocol NamespaceClient: AnyObject {
    /// The name on that server, which the caller puts into its requests.
    var namespace: String { get }
    /// Throws a `TransferFailure` with the code of the call.
    func call(_ path: String, _ request: [UInt8]) async throws -> [UInt8]
}

/// A message as it was received, with the fields that Raftoral does not know.
package struct RawMessage: WireMessage {
    package var bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }
    package init(decoding bytes: UnsafeRawBufferPointer) { self.bytes = Array(bytes) }
    package func encoded() -> [UInt8] { bytes }
}

extension NamespaceClient {
    @discardableResult
    package func call<Request: MethodRequest>(_ request: Request) async throws -> Request.Answer {
        let bytes = try await call(Request.methodPath, request.encoded())
        do {
            return try Request.Answer(decoding: bytes)
        } catch {
            throw TransferFailure("cannot read the answer to \(Request.methodPath): \(error)")
        }
    }

    /// Returns nil if the call fails with one of `codes`.
    @discardableResult
    package func call<Request: MethodRequest>(_ request: Request, tolerating codes: [GRPCCode]) async throws
        -> Request.Answer?
    {
        do {
            return try await call(request)
        } catch {
            guard let code = error.callCode, codes.contains(code) else { throw error }
            return nil
        }
    }

    /// Reads a list to its end. `page` gets the token of each page, and returns that of the next one.
    package func pages(_ page: ([UInt8]) async throws -> [UInt8]) async throws {
        var token: [UInt8] = []
        repeat {
            let next = try await page(token)
            guard next.isEmpty || next != token else {
                throw TransferFailure("a list of namespace '\(namespace)' does not end: the server repeats a page")
            }
            token = next
        } while !token.isEmpty
    }
}
