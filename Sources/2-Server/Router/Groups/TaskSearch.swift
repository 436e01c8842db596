import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// Asks all groups for the namespace of a task whose report names none. The first that has the task ends the search, so a group that
/// is down delays only its own tasks.
final class TaskSearch {
    private let request: FindTaskRequest
    private let call: any ServiceCall
    private let router: Router
    private let patience: Nanoseconds
    private var completion: ((String) -> Void)?
    private var asked: Set<GroupID> = []
    private var cancellations: [() -> Void] = []
    private var openCount = 0
    private var failure: GRPCStatus?

    /// - Parameter completion: gets an empty name if no group has the task.
    init(
        _ request: FindTaskRequest, for call: any ServiceCall, _ router: Router, patience: Nanoseconds,
        completion: @escaping (String) -> Void
    ) {
        (self.request, self.call, self.router, self.patience) = (request, call, router, patience)
        self.completion = completion
    }

    func begin(in groups: [GroupID]) {
        call.onCancel = { [weak self] in _ = self?.end() }
        // This node's own group may answer at once, before the others are asked.
        openCount += 1
        for group in groups { ask(group) }
        take(.success(FindTaskResponse()))
    }

    private func ask(_ group: GroupID) {
        guard completion != nil, asked.insert(group).inserted else { return }
        openCount += 1
        let cancel = router.call(request, in: group, timeout: 2 * patience) { [self] in take($0) }
        if completion != nil { cancellations.append(cancel) }
    }

    private func take(_ result: Result<FindTaskResponse, GRPCStatus>) {
        switch result {
        case .success(let answer) where !answer.namespace.isEmpty: end()?(answer.namespace)
        // This node may not have heard of the group that has taken the task.
        case .success(let answer): if answer.splitGroupID != .membership { ask(answer.splitGroupID) }
        case .failure(let status): failure = status
        }
        openCount -= 1
        guard openCount == 0, let completion = end() else { return }
        if let failure { call.fail(.unavailable, failure.message) } else { completion("") }
    }

    private func end() -> ((String) -> Void)? {
        guard let completion = completion.take() else { return nil }
        call.onCancel = nil
        let open = cancellations
        cancellations = []
        for cancel in open { cancel() }
        return completion
    }

    /// Answers for this node's group.
    static func answer(_ call: any ServiceCall, about report: any RoutedRequest, _ directory: any GroupDirectory) {
        let wasFrozen = directory.lastSplit?.isFrozen == true
        report.findNamespace(for: call) { name in
            let split = directory.lastSplit
            // A group does not find the runs that are frozen.
            if name.isEmpty, wasFrozen || split?.isFrozen == true { return call.failAsMoved() }
            call.respond(FindTaskResponse(namespace: name, splitGroupID: split?.group ?? .membership))
        }
    }
}
