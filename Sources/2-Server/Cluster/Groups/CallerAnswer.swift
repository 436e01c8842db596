import RaftoralBase

/// The outcome of a proposal or a read, which its caller gets at the end of the turn.
struct CallerAnswer {
    typealias Completion = (Result<Void, CommandError>) -> Void

    let completion: Completion
    let result: Result<Void, CommandError>

    init(_ completion: @escaping Completion, _ result: Result<Void, CommandError>) {
        self.completion = completion
        self.result = result
    }

    func complete() { completion(result) }
}
