import RaftoralEngine
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

// Which function answers each call. proto/methods.toml has the roles and the other columns.
extension TemporalService {
    func register(on router: Router) {
        serve(Self.getSystemInfo, on: router)
        serve(Self.getClusterInfo, on: router)
        serve(Self.listClusters, on: router)
        serve(Self.startWorkflowExecution, on: router)
        serve(Self.signalWithStart, on: router)
        serve(Self.history, on: router).emptyAnswer = emptyPage(for:)
        serve(Self.reverseHistory, on: router)
        serve(report: Self.respondWorkflowTaskFailed, on: router)
        serve(report: Self.heartbeat, on: router)
        serve(Self.heartbeatByID, on: router)
        serve(report: Self.complete, on: router)
        serve(report: Self.finishStep, on: router)
        serve(Self.completeByID, on: router)
        serve(report: Self.fail, on: router)
        serve(Self.failByID, on: router)
        serve(report: Self.confirmCancel, on: router)
        serve(Self.confirmCancelByID, on: router)
        serve(Self.requestCancel, on: router)
        serve(Self.signalWorkflowExecution, on: router)
        serve(Self.terminateWorkflowExecution, on: router)
        serve(Self.deleteWorkflowExecution, on: router)
        serve(report: Self.respondQueryTaskCompleted, on: router)
        serve(Self.resetStickyTaskQueue, on: router)
        serve(Self.queryWorkflow, on: router)
        serve(report: Self.respondWorkflowTaskCompleted, on: router).refuse = { [unowned router] in
            failWorkflowTask($0, $1, completion: $2, router)
        }
        router.serve(failRefusedTask)
        dispatcher.returns.router = router
        router.serve(dispatcher.returns.returnTask)
        registerPolls(on: router)
        router.rewriteTexts = { PublicCall.checks[$0]?.replacingNUL(in: $1) }
        for call in PublicCall.all {
            guard let feature = call.missingFeature else { continue }
            router.refuse(
                call.path, with: GRPCStatus(.unimplemented, "Raftoral has no \(feature) yet: \(PublicCall.advice)"))
        }
    }

    @discardableResult
    private func serve<Request: TaskReport>(
        report handler: @escaping (Self) -> (any ServiceCall, Request) -> Void, on router: Router
    ) -> Route<Request> {
        serve(handler, on: router).findingNamespace(by: findNamespace(ofTask:_:_:))
    }

    /// Every node that a poll passes ends it if its worker has shut down there.
    @discardableResult
    package func screenPolls<Request: PollRequest>(_ route: Route<Request>) -> Route<Request> {
        route.screen = { call, request in
            call.accept(unless: Validation.queue(request.taskQueue.name))
                && !workflows.endsPoll(call, of: request.workerInstanceKey, in: request.namespaceName)
        }
        route.refuse = refusePoll
        // A poll ends by itself, with an empty answer.
        route.timeoutMilliseconds = nil
        return route
    }

    private func registerPolls(on router: Router) {
        screenPolls(serve(Self.pollWorkflowTaskQueue, on: router)).abandon = {
            dispatcher.returns.requeue(encoded: try? Temporal.PollWorkflowTaskQueueResponse(decoding: $0).taskToken)
        }
        screenPolls(serve(Self.pollActivityTaskQueue, on: router)).abandon = {
            dispatcher.returns.requeue(encoded: try? Temporal.PollActivityTaskQueueResponse(decoding: $0).taskToken)
        }
        serve(Self.shutdownWorker, on: router).screen = { _, request in
            dispatcher.endedWorkers.add(request.workerInstanceKey, in: request.namespaceName, now: node.clock.now)
            return true
        }
        let lobbies = Lobbies(on: node, router)
        workflows.add(lobbies)
        workflows.lobbies = lobbies
        dispatcher.rateSharing = RateSharing(dispatcher, router)
    }
}

extension Route where Request: TaskReport {
    /// Gives a report that names no namespace the one that `find` reads from its token.
    @discardableResult @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func findingNamespace(by find: @escaping ([UInt8], any ServiceCall, @escaping (String?) -> Void) -> Void)
        -> Route
    {
        namespaceOfTask = (
            { call, request, body in find(request.taskToken, call) { body($0 ?? "") } }, { $0.namespace = $1 }
        )
        return self
    }
}
