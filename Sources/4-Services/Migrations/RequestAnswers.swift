import RaftoralBase
import RaftoralEngine
import RaftoralModel

/// The answers to the newest requests about variables, by their ids, as release 0.1.0 remembers them.
struct RequestAnswers {
    struct Request: Hashable {
        var kind: VariableRequestKind
        var id: UTF8Key
    }

    private(set) var order: Deque<Request> = []
    /// The sequence of the first of `order`. The replicas may differ in it.
    private(set) var first: UInt64
    private var answers: [Request: CommandResult] = [:]

    init(first: UInt64 = 0) { self.first = first }

    var end: UInt64 { first + UInt64(order.count) }

    subscript(request: Request) -> CommandResult? { answers[request] }

    mutating func remember(_ request: Request, _ answer: CommandResult, countMax: Int) {
        order.append(request)
        answers[request] = answer
        while order.count > countMax {
            answers[order.removeFirst()] = nil
            first += 1
        }
    }
}
