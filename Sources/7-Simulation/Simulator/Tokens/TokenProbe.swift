import RaftoralBase
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// The tenant `shop` sends tokens to a whole node: its own and those of `bank`, changed as an input says. The node must answer
/// each call, and neither show nor change anything of bank.
package final class TokenProbe {
    struct Violation: Error { let reason: String }

    /// What the second byte of an input does to the token, with the bytes that follow.
    enum Change: UInt8, CaseIterable {
        case flipsBits, replaces
        /// Pairs of a field's number and a place in `edges`.
        case setsNumbers
        /// The token becomes one of `edges` in decimal digits.
        case writesNumber
    }

    static let edges: [UInt64] = [0, 1, 1 << 32, 1 << 40 - 1, 1 << 63 - 1, 1 << 63, .max]

    /// The calls that have succeeded. Tests see by it that the tokens reach the handlers.
    private(set) var acceptedCount = 0
    private let node = SingleNode()
    private let bank: Tenant
    private let own: TokenKind.Holding
    private let foreign: TokenKind.Holding
    private let began: Nanoseconds
    private var bankState: [UInt8] = []

    package init(_ kind: TokenKind) throws {
        began = node.now
        own = try kind.holding(of: Tenant("shop", on: node))
        bank = try Tenant("bank", on: node)
        foreign = try kind.holding(of: bank)
        guard !own.token.isEmpty, !foreign.token.isEmpty else { throw Violation(reason: "the node gives no token") }
        bankState = try describeBank()
    }

    /// Soon the tasks of bank time out, which changes it. Continue with a new probe.
    package var isUsedUp: Bool { node.now > began + .seconds(7) }

    package func end() { node.end() }

    /// - Parameter input: an odd first byte takes the token of bank. The second one is a `Change`.
    package func send(_ input: [UInt8]) throws {
        guard input.count >= 2 else { return }
        let change = Change.allCases[Int(input[1]) % Change.allCases.count]
        let token = Self.apply(change, Array(input[2...]), to: input[0] & 1 == 1 ? foreign.token : own.token)
        for request in own.requests(token) { try check(request) }
        guard try describeBank() == bankState, foreign.query?.result == nil else {
            throw Violation(reason: "the token \(token) has changed another namespace")
        }
    }

    private func check<Request: MethodRequest>(_ request: Request) throws {
        let shown: String
        do {
            shown = String(decoding: try node.ask(request, timeout: .milliseconds(200)).encoded(), as: UTF8.self)
            acceptedCount += 1
        } catch let status as GRPCStatus where [.invalidArgument, .notFound, .failedPrecondition].contains(status.code)
        {
            shown = status.message
        }
        if shown.contains(bank.secret) { throw Violation(reason: "\(Request.methodPath) shows another namespace") }
    }

    private func describeBank() throws -> [UInt8] {
        let execution = Temporal.WorkflowExecution(workflowID: TokenKind.workflowID)
        return try node.ask(Temporal.DescribeWorkflowExecutionRequest(namespace: bank.name, execution: execution))
            .encoded()
    }

    private static func apply(_ change: Change, _ bytes: [UInt8], to token: [UInt8]) -> [UInt8] {
        func edge(_ byte: UInt8) -> UInt64 { edges[Int(byte) % edges.count] }
        switch change {
        case .flipsBits: return zip(token, bytes).map { $0 ^ $1 } + token.dropFirst(bytes.count)
        case .replaces: return bytes
        case .writesNumber: return Array("\(edge(bytes.first ?? 0))".utf8)
        case .setsNumbers:
            var (fields, values) = (ProtobufFields(token[...]), [UInt64: ProtobufFields.Value]())
            while let (number, value) = try? fields.next() { values[number] = value }
            for place in stride(from: 1, to: bytes.count, by: 2) {
                values[UInt64(bytes[place - 1] & 7)] = .number(edge(bytes[place]))
            }
            var output = [UInt8]()
            for (number, value) in values.ordered(by: { $0.key < $1.key }) {
                switch value {
                case .number(let value): if value != 0 { output.appendField(number, varint: value) }
                case .bytes(let value): output.appendField(number, value)
                }
            }
            return output
        }
    }
}
