import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport
import RaftoralWorkflows

/// `ResendCallbacks`: finds the runs with callbacks that were given up, and proposes one entry for each.
struct CallbackResends {
    /// Runs whose callbacks one call sends again. The command line and the web UI continue with further calls.
    static let resentRunCountMax = 100

    private struct Page: Sendable {
        var commands: [(resend: ExecutionCommand.ResendCallbacks, callbackCount: Int)] = []
        var nextToken = ""
    }

    let workflows: Workflows

    func serve(_ call: any ServiceCall, _ request: ResendCallbacksRequest) {
        guard let after = request.pageToken.isEmpty ? 0 : Int64(request.pageToken).flatMap({ UInt64(exactly: $0) })
        else {
            return call.fail(.invalidArgument, "page_token is not from this call: begin again without a token")
        }
        workflows.read(request.namespaceName, for: call) { namespace in
            let (number, group, owned) = (namespace.number, workflows.group.id, OwnedRows(namespace))
            workflows.runs.scan(for: call, of: number) { database throws(StorageError) in
                try Self.page(request, after: LogIndex(after), in: number, group, owned, database)
            } completion: { page in
                guard let page else {
                    return call.fail(.notFound, "workflow not found for ID: \(request.workflowID.prefix(255))")
                }
                propose(page, in: request.namespaceName, for: call)
            }
        }
    }

    /// Returns nil if the namespace does not have the run that the request names.
    private static func page(
        _ request: ResendCallbacksRequest, after: LogIndex, in namespace: Namespace.Number, _ group: GroupID,
        _ owned: OwnedRows, _ database: StateDatabase
    ) throws(StorageError) -> Page? {
        let reader = RunReader(database, group: group)
        let origin =
            request.origin.isEmpty
            ? "" : PendingCallback(callback: .init(nexus: .init(url: request.origin)), attempts: .init()).origin
        var page = Page()
        func add(_ index: LogIndex) throws(StorageError) -> Bool {
            guard case .success(let run)? = try reader.runWithoutEvents(index), run.state.namespace == namespace,
                owned.contains(id: run.request.workflowID),
                request.workflowID.isEmpty || request.workflowID.isExactly(run.request.workflowID)
            else { return false }
            let resend = ExecutionCommand.ResendCallbacks(run: index, origin: origin, dismisses: request.dismisses)
            let count = run.state.callbackIndexes(for: resend).count
            if count > 0 { page.commands.append((resend, count)) }
            return true
        }
        guard request.workflowID.isEmpty, request.run.isEmpty else {
            let name =
                try reader.name(ofShortID: request.run)
                ?? RunName(workflowID: request.workflowID, runID: request.run, in: namespace)
            guard let index = try reader.index(of: name), try add(index) else { return nil }
            return page
        }
        let runs = try Notice.lostCallback.runs(
            in: namespace, cause: origin, after: after, count: resentRunCountMax, database)
        for run in runs { _ = try add(run) }
        if runs.count == resentRunCountMax, let last = runs.last { page.nextToken = "\(last.rawValue)" }
        return page
    }

    private func propose(_ page: Page, in namespace: String, for call: any ServiceCall) {
        var response = ResendCallbacksResponse(nextPageToken: page.nextToken)
        guard !page.commands.isEmpty else { return call.respond(response) }
        var openCount = page.commands.count
        var outcome: Result<ExecutionResult, CommandError> = .success(.done)
        for (resend, count) in page.commands {
            workflows.group.propose(.resendCallbacks(resend), in: namespace) { result in
                switch result {
                case .success(.refused(.notFound)): break
                case .success(.refused), .failure: outcome = result
                case .success: response.count += UInt64(count)
                }
                openCount -= 1
                if openCount == 0, call.succeeded(outcome) != nil { call.respond(response) }
            }
        }
    }
}
