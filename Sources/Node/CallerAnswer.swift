import RaftoralWorkflow

/// What a caller is reported once the turn has come to it.
enum CallerAnswer {
    case command(PendingProposals.Completion, Result<AppliedResult, CommandError>)
    case read(PendingReads.Completion, Result<Void, CommandError>)

    func complete() {
        switch self {
        case .command(let completion, let result): completion(result)
        case .read(let completion, let result): completion(result)
        }
    }
}
