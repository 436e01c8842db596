// The Swift side of Tests/Python/contract/values/test_values.py.
import Foundation
import Raftoral

private typealias Texts = [String: [String]]

extension WorkflowRegistry {
    mutating func registerContractValues(peers: [HostPort]) throws {
        func register<Value: Shape>(_: Value.Type) {
            self.register(Describe<Value>())
            self.register(Make<Value>())
            self.register(AwaitSignal<Value>())
            self.register(AwaitUpdate<Value>())
        }
        register(Record.self)
        register(Date.self)
        register(Decimal.self)
        register(Int.self)
        self.register(Describer())
        self.register(Send(client: try RaftoralClient(peers: peers)))
    }
}

/// A type that the table's texts can stand for.
private protocol Shape: Codable, Sendable {
    static var shape: String { get }
    init(texts: Texts)
    var texts: Texts { get }
}

/// A shape that is one value of the table.
private protocol Scalar: Shape {
    init(text: String)
    var text: String { get }
}

extension Scalar {
    fileprivate init(texts: Texts) { self.init(text: texts[Self.shape]![0]) }
    fileprivate var texts: Texts { [Self.shape: [text]] }
}

extension Date: Scalar {
    fileprivate static let shape = "time"
    /// Seconds since 1970 would be rounded twice, and so miss the date that is nearest to the text.
    fileprivate init(text: String) {
        self.init(
            timeIntervalSinceReferenceDate: (Double(text)! - Self.timeIntervalBetween1970AndReferenceDate * 1_000)
                / 1_000)
    }
    fileprivate var text: String { "\(Int((timeIntervalSince1970 * 1_000).rounded()))" }
}

extension Decimal: Scalar {
    fileprivate static let shape = "decimal"
    fileprivate init(text: String) { self.init(string: text)! }
    fileprivate var text: String { description }
}

extension Int: Scalar {
    fileprivate static let shape = "integer"
    fileprivate init(text: String) { self.init(text)! }
    fileprivate var text: String { description }
}

private struct Record: Shape {
    static let shape = "record"
    let time: [Date]
    let decimal: [Decimal]
    let integer: [Int]
    let float: [Double]
    let text: [String]
    let uuid: [UUID]

    init(texts: Texts) {
        time = texts["time"]!.map(Date.init(text:))
        decimal = texts["decimal"]!.map(Decimal.init(text:))
        integer = texts["integer"]!.map(Int.init(text:))
        float = texts["float"]!.map { Double($0)! }
        text = texts["text"]!
        uuid = texts["uuid"]!.map { UUID(uuidString: $0)! }
    }

    var texts: Texts {
        [
            "time": time.map(\.text), "decimal": decimal.map(\.text), "integer": integer.map(\.text),
            "float": float.map(\.description), "text": text, "uuid": uuid.map(\.uuidString),
        ]
    }
}

private struct Describe<Value: Shape>: Workflow {
    static var workflowType: String { "describe-\(Value.shape)" }

    func run(_ value: Value, _: Context<Self>) async throws -> Texts { value.texts }
}

private struct Make<Value: Shape>: Workflow {
    static var workflowType: String { "make-\(Value.shape)" }

    func run(_ texts: Texts, _: Context<Self>) async throws -> Value { Value(texts: texts) }
}

private struct AwaitSignal<Value: Shape>: Workflow {
    static var workflowType: String { "signal-\(Value.shape)" }
    static var value: WorkflowSignal<Value> { .init("value") }

    func run(_: Void, _ context: Context<Self>) async throws -> Texts { try await context.next(Self.value).texts }
}

private struct AwaitUpdate<Value: Shape>: Workflow {
    static var workflowType: String { "update-\(Value.shape)" }
    static var value: Update<Value, Texts> { .init("value") }

    func run(_: Void, _ context: Context<Self>) async throws { try await context.answer(Self.value) { $0.texts } }
}

private struct Describer: DurableObject {
    static let className = "values-swift"
    static let initialState = 0

    func define(_ methods: inout Methods) {
        func define<Value: Shape>(_: Value.Type) {
            methods.on(Method<Value, Texts>(Value.shape)) { value, _, _ in value.texts }
        }
        define(Record.self)
        define(Date.self)
        define(Decimal.self)
        define(Int.self)
    }
}

private struct Send: Workflow {
    struct Order: Codable {
        let call: String
        let shape: String
        let texts: Texts
        let language: String
        let queue: String
    }

    static let workflowType = "send"
    static let onMaxAttempts: OnMaxAttempts? = .fail
    let client: RaftoralClient

    func run(_ order: Order, _ context: Context<Self>) async throws -> Texts {
        switch order.shape {
        case Date.shape: try await send(Date(texts: order.texts), order, context)
        case Decimal.shape: try await send(Decimal(texts: order.texts), order, context)
        case Int.shape: try await send(Int(texts: order.texts), order, context)
        default: try await send(Record(texts: order.texts), order, context)
        }
    }

    private func send<Value: Shape>(_ value: Value, _ order: Order, _ context: Context<Self>) async throws -> Texts {
        guard order.call == "child" else {
            return try await context.step("call", retry: .none) { try await useClient(value, order) }
        }
        let id = "child of \(context.workflowID)"
        if order.language == "swift" { return try await context.child(Describe<Value>.self, value, id: id) }
        return try await context.child(Describe<Value>.workflowType, on: order.queue, value, id: id)
    }

    private func useClient<Value: Shape>(_ value: Value, _ order: Order) async throws -> Texts {
        switch order.call {
        case "start":
            return try await client.start(Describe<Value>.workflowType, on: order.queue, value, returning: Texts.self)
                .result()
        case "signal":
            let run = try await client.start(AwaitSignal<Value>.workflowType, on: order.queue, returning: Texts.self)
            try await run.send(AwaitSignal<Value>.value, value)
            return try await run.result()
        case "update":
            let run = try await client.start(AwaitUpdate<Value>.workflowType, on: order.queue, returning: Int?.self)
            return try await client.workflow(AwaitUpdate<Value>.self, id: run.workflowID)
                .update(AwaitUpdate<Value>.value, value)
        case "object":
            return try await client.object("values-\(order.language)", key: "swift", taskQueue: order.queue)
                .call(Value.shape, value)
        default:
            return try await client.start(Make<Value>.workflowType, on: order.queue, order.texts, returning: Value.self)
                .result().texts
        }
    }
}
