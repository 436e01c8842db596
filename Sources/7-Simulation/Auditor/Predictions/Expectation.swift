import RaftoralProtobuf
import RaftoralTemporalMessages

/// Compares what a client has seen with what was predicted, and reports each difference under one rule.
package struct Expectation {
    private let auditor: Auditor
    private let rule: Rule
    private let workflowID: String?
    private let subject: () -> String

    package init(_ auditor: Auditor, _ rule: Rule, of id: String?, _ subject: @autoclosure @escaping () -> String) {
        self.auditor = auditor
        self.rule = rule
        self.workflowID = id
        self.subject = subject
    }

    // Inlined, this crashes the optimizer of Swift 6.3.1 in the build of `make simulate`.
    @inline(never)
    package func that(_ holds: Bool, else problem: @autoclosure () -> String) {
        if !holds { auditor.report(rule, of: workflowID, "\(subject()) \(problem())") }
    }

    package func equal<Value: Equatable>(_ name: String, _ actual: Value, _ predicted: Value) {
        that(actual == predicted, else: "has the \(name) \(Self.text(actual)), and not \(Self.text(predicted))")
    }

    /// Compares the fields that the prediction sets. An empty message counts as none, so a duration of 0 predicts that there is none.
    package func fields<Message: WireMessage>(_ actual: Message?, _ predicted: Message) {
        compare((actual?.encoded() ?? [])[...], predicted.encoded()[...], in: "\(Message.self)")
    }

    /// Compares the kind of the event, and the fields that the prediction sets.
    func attributes(_ event: Temporal.HistoryEvent, _ predicted: Temporal.HistoryEvent.Attributes) {
        var reader = ProtobufFields(Temporal.HistoryEvent(attributes: predicted).encoded()[...])
        guard case (let number, .bytes(let bytes))? = try? reader.next() else { return }
        let actual = NumberedFields(event.encoded()[...])
        that(actual.has(number), else: "is \(event.eventType), and not \("\(predicted)".prefix { $0 != "(" })")
        compare(actual.bytes(number), bytes, in: "\(event.eventType)")
    }

    private func compare(
        _ actual: ArraySlice<UInt8>, _ predicted: ArraySlice<UInt8>, in name: @autoclosure () -> String
    ) {
        guard actual != predicted else { return }
        let (found, wanted) = (NumberedFields(actual), NumberedFields(predicted))
        var reader = ProtobufFields(predicted)
        while let (number, value) = try? reader.next() {
            if case .number(let count) = value {
                if found.number(number) != count {
                    equal("field \(number) of \(name())", found.number(number) ?? 0, count)
                }
            } else if found.all(number) != wanted.all(number) {
                equal(
                    "field \(number) of \(name())", found.all(number).flatMap { $0 }, wanted.all(number).flatMap { $0 })
            }
        }
    }

    private static func text(_ value: Any) -> String {
        guard let bytes = value as? [UInt8] else { return String("\(value)".prefix(400)) }
        return "'" + bytes.prefix(200).map { (32..<127).contains($0) ? "\(Unicode.Scalar($0))" : "<\($0)>" }.joined()
            + "'"
    }
}
