import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Children begin and end in each way, and workflows signal and cancel each other.
final class RunFamilyDrill: RunDrilling {
    let client: Exercise
    private var namespaceID = ""

    init(client: Exercise) { self.client = client }

    func play() async throws {
        namespaceID =
            try await client.send(Temporal.DescribeNamespaceRequest(namespace: namespace)).namespaceInfo?.id ?? ""
        let root = try await started("root") {
            $0.priority = Temporal.Priority(priorityKey: 2, fairnessKey: "root").encoded()
        }
        for status in [RunState.completed, .failed, .canceled, .terminated, .timedOut].shuffled(using: &client.random) {
            try await end(as: status, under: root)
        }
        for (id, policy) in [
            ("root", Temporal.WorkflowIdReusePolicy.allowDuplicate), ("completed", .allowDuplicateFailedOnly),
            ("failed", .rejectDuplicate),
        ] {
            let child = DrilledRun(id, client)
            try await initiate(child, by: root, .abandon, policy)
            try await root.check(
                .startChildWorkflowExecutionFailed(
                    namespace: namespace, workflowID: id, workflowType: child.request.workflowType,
                    cause: .workflowAlreadyExists,
                    control: "control", initiatedEventID: root.completedID + 1, namespaceID: namespaceID))
        }
        let parent = DrilledRun("parent", client)
        try await start(parent, by: root, root: root)
        try await close(parent, root: root)
        let (sender, child) = (
            try await started("sender") { $0.priority = root.request.priority }, DrilledRun("child", client)
        )
        let stranger = try await started("stranger")
        try await start(child, by: sender, root: sender)
        try await send(from: sender, to: stranger, childOnly: true, arrives: false)
        try await send(from: sender, to: stranger, childOnly: false, arrives: true)
        try await send(from: sender, to: child, childOnly: true, arrives: true)
        try await send(from: sender, to: DrilledRun("nobody", client), childOnly: false, arrives: false)
        try await send(from: sender, to: sender, childOnly: false, arrives: false)
        try await finish(sender, telling: stranger)
    }

    /// The last task still signals, and starts the children that it abandons. Nothing reaches into another namespace.
    private func finish(_ sender: DrilledRun, telling receiver: DrilledRun) async throws {
        func child(_ id: String, _ policy: Temporal.ParentClosePolicy) -> RunCommand {
            .startChildWorkflowExecutionCommandAttributes(
                .init(workflowID: id, workflowType: .init(name: client.name), parentClosePolicy: policy))
        }
        func signal(in name: String) -> RunCommand {
            .signalExternalWorkflowExecutionCommandAttributes(
                .init(namespace: name, execution: receiver.target, signalName: name))
        }
        try await sender.work([
            child("dropped", .requestCancel), child("orphan", .abandon), signal(in: defaultNamespace),
            signal(in: namespace),
            .completeWorkflowExecutionCommandAttributes(.init()),
        ])
        try await receiver.check(
            .workflowExecutionSignaled(
                signalName: namespace, identity: server, externalWorkflowExecution: sender.execution))
        try client.expect("the last children", await client.list("TaskQueue = 'queue-sender'"), is: ["orphan"])
    }

    private func initiate(
        _ child: DrilledRun, by parent: DrilledRun, _ policy: Temporal.ParentClosePolicy,
        _ reuse: Temporal.WorkflowIdReusePolicy
    ) async throws {
        let (start, priority) = (child.request, Temporal.Priority(fairnessKey: child.id).encoded())
        let asked = Temporal.StartChildWorkflowExecutionCommandAttributes(
            namespace: client.pick("", namespace), workflowID: child.id, workflowType: start.workflowType,
            taskQueue: start.taskQueue,
            input: start.input, workflowExecutionTimeout: start.workflowExecutionTimeout,
            workflowRunTimeout: start.workflowRunTimeout,
            workflowTaskTimeout: start.workflowTaskTimeout, parentClosePolicy: policy, control: "control",
            workflowIDReusePolicy: reuse,
            retryPolicy: start.retryPolicy, cronSchedule: start.cronSchedule, header: start.header, memo: start.memo,
            searchAttributes: start.searchAttributes, priority: priority)
        try await parent.poll()
        try await parent.complete([.startChildWorkflowExecutionCommandAttributes(asked)]) {
            $0.commands[0].userMetadata = start.userMetadata
        }
        let event = EventAttributes.startChildWorkflowExecutionInitiated(
            namespace: namespace, workflowID: child.id, workflowType: start.workflowType, taskQueue: start.taskQueue,
            input: start.input,
            workflowExecutionTimeout: start.workflowExecutionTimeout, workflowRunTimeout: start.workflowRunTimeout,
            workflowTaskTimeout: start.workflowTaskTimeout,
            parentClosePolicy: policy == .unspecified ? .terminate : policy,
            control: "control", workflowTaskCompletedEventID: parent.completedID, workflowIDReusePolicy: reuse,
            retryPolicy: start.retryPolicy, cronSchedule: start.cronSchedule, header: start.header, memo: start.memo,
            searchAttributes: start.searchAttributes, namespaceID: namespaceID, priority: priority)
        parent.predicted.append(.init(userMetadata: start.userMetadata, attributes: event))
    }

    private func start(
        _ child: DrilledRun, by parent: DrilledRun, root: DrilledRun, _ policy: Temporal.ParentClosePolicy = .terminate
    ) async throws {
        try await initiate(child, by: parent, policy, .rejectDuplicate)
        let eventID = parent.completedID + 1
        child.didStart(try await child.successor().runID)
        (child.request.identity, child.request.links, child.request.requestID) = ("", [], "\(parent.runID)/\(eventID)")
        child.request.priority = Temporal.Priority(priorityKey: 2, fairnessKey: child.id).encoded()
        try await child.checkStart(due: { child.request.cronSchedule.isEmpty ? $0 : $0 + 3_600_000 }) {
            ($0.parentWorkflowNamespace, $0.parentWorkflowNamespaceID) = (namespace, namespaceID)
            ($0.parentWorkflowExecution, $0.parentInitiatedEventID) = (parent.execution, eventID)
            $0.rootWorkflowExecution = root.execution
        }
        parent.note(
            .childWorkflowExecutionStarted(
                namespace: namespace, initiatedEventID: eventID, workflowExecution: child.execution,
                workflowType: child.request.workflowType, header: child.request.header, namespaceID: namespaceID))
    }

    /// The parent hears only of the last run of a chain.
    private func end(as status: RunState, under parent: DrilledRun) async throws {
        var child = DrilledRun("\(status)", client)
        let brief = Temporal.Duration(milliseconds: 50)
        if status == .timedOut {
            (child.request.workflowRunTimeout, child.request.workflowTaskTimeout) = (brief, brief)
        }
        if status == .terminated { child.request.cronSchedule = "@every 1h" }
        if status == .failed {
            child.request.retryPolicy = .init(
                initialInterval: brief, backoffCoefficient: 1, maximumInterval: brief, maximumAttempts: 2)
        }
        try await start(child, by: parent, root: parent)
        if status == .completed || status == .failed {
            try await child.end(as: status == .failed ? .failed : .continuedAsNew)
            child = try await child.successor()
            try await child.signalWithStart()
            try await child.checkAll(.running) { $0.workflowExecutionInfo?.rootExecution = parent.execution }
        }
        let value = try await child.end(as: status)
        let (run, type) = (child.execution, child.request.workflowType)
        let (initiated, started) = (parent.completedID + 1, parent.completedID + 2)
        let event: EventAttributes =
            switch status {
            case .completed:
                .childWorkflowExecutionCompleted(
                    result: value, namespace: namespace, workflowExecution: run, workflowType: type,
                    initiatedEventID: initiated, startedEventID: started, namespaceID: namespaceID)
            case .failed:
                .childWorkflowExecutionFailed(
                    failure: value, namespace: namespace, workflowExecution: run, workflowType: type,
                    initiatedEventID: initiated, startedEventID: started, retryState: .maximumAttemptsReached,
                    namespaceID: namespaceID)
            case .canceled:
                .childWorkflowExecutionCanceled(
                    details: value, namespace: namespace, workflowExecution: run, workflowType: type,
                    initiatedEventID: initiated, startedEventID: started, namespaceID: namespaceID)
            case .timedOut:
                .childWorkflowExecutionTimedOut(
                    namespace: namespace, workflowExecution: run, workflowType: type, initiatedEventID: initiated,
                    startedEventID: started, retryState: .retryPolicyNotSet, namespaceID: namespaceID)
            default:
                .childWorkflowExecutionTerminated(
                    namespace: namespace, workflowExecution: run, workflowType: type, initiatedEventID: initiated,
                    startedEventID: started, namespaceID: namespaceID)
            }
        try await parent.check(event)
    }

    /// The policies also reach a child's later run.
    private func close(_ parent: DrilledRun, root: DrilledRun) async throws {
        var children: [DrilledRun] = []
        var pending: [Temporal.PendingChildExecutionInfo] = []
        for policy in [Temporal.ParentClosePolicy.abandon, .unspecified, .terminate, .requestCancel] {
            var child = DrilledRun("\(policy)", client)
            try await start(child, by: parent, root: root, policy)
            pending.append(
                .init(
                    workflowID: child.id, runID: child.runID, workflowTypeName: child.request.workflowType?.name ?? "",
                    initiatedID: parent.completedID + 1, parentClosePolicy: policy == .unspecified ? .terminate : policy
                ))
            if policy == .terminate {
                try await child.end(as: .continuedAsNew)
                child = try await child.successor()
            }
            if policy == .requestCancel {
                child.note(
                    .workflowExecutionCancelRequested(externalWorkflowExecution: parent.execution, identity: server))
            } else if policy != .abandon {
                child.note(.workflowExecutionTerminated(identity: server))
            }
            children.append(child)
        }
        try await parent.checkAll(.running) { $0.pendingChildren = pending }
        try await parent.end(as: client.pick(.completed, .failed, .terminated, .continuedAsNew))
        for child in children.reversed() { try await child.check() }
        let query =
            "ParentWorkflowId = 'parent' AND ParentRunId = '\(parent.runID)' AND RootWorkflowId = 'root' AND RootRunId = '\(root.runID)'"
        try client.expect(
            query, await client.send(Temporal.CountWorkflowExecutionsRequest(namespace: namespace, query: query)).count,
            is: 5)
    }

    /// Sends a signal and a request to cancel.
    private func send(from sender: DrilledRun, to receiver: DrilledRun, childOnly: Bool, arrives: Bool) async throws {
        let (run, name, reason, control) = (receiver.target, draw.word(), draw.word(), draw.word())
        let (input, header) = (draw.payloads(), draw.header())
        try await sender.work([
            .signalExternalWorkflowExecutionCommandAttributes(
                .init(
                    namespace: namespace, execution: run, signalName: name, input: input, control: control,
                    childWorkflowOnly: childOnly, header: header)),
            .requestCancelExternalWorkflowExecutionCommandAttributes(
                .init(
                    namespace: namespace, workflowID: run.workflowID, runID: run.runID, control: control,
                    childWorkflowOnly: childOnly, reason: reason)),
        ])
        let (taskID, signalID, cancelID) = (sender.completedID, sender.completedID + 1, sender.completedID + 2)
        sender.note(
            .signalExternalWorkflowExecutionInitiated(
                workflowTaskCompletedEventID: taskID, namespace: namespace, workflowExecution: run, signalName: name,
                input: input, control: control, childWorkflowOnly: childOnly, header: header, namespaceID: namespaceID))
        sender.note(
            .requestCancelExternalWorkflowExecutionInitiated(
                workflowTaskCompletedEventID: taskID, namespace: namespace, workflowExecution: run, control: control,
                childWorkflowOnly: childOnly, reason: reason, namespaceID: namespaceID))
        guard arrives else {
            try await sender.check(
                .signalExternalWorkflowExecutionFailed(
                    cause: .externalWorkflowExecutionNotFound, namespace: namespace, workflowExecution: run,
                    initiatedEventID: signalID, control: control, namespaceID: namespaceID),
                .requestCancelExternalWorkflowExecutionFailed(
                    cause: .externalWorkflowExecutionNotFound, namespace: namespace, workflowExecution: run,
                    initiatedEventID: cancelID, control: control, namespaceID: namespaceID))
            return
        }
        try await sender.check(
            .externalWorkflowExecutionSignaled(
                initiatedEventID: signalID, namespace: namespace, workflowExecution: run, control: control,
                namespaceID: namespaceID),
            .externalWorkflowExecutionCancelRequested(
                initiatedEventID: cancelID, namespace: namespace, workflowExecution: run, namespaceID: namespaceID))
        try await receiver.check(
            .workflowExecutionSignaled(
                signalName: name, input: input, identity: server, header: header,
                externalWorkflowExecution: sender.execution),
            .workflowExecutionCancelRequested(
                cause: reason, externalInitiatedEventID: cancelID, externalWorkflowExecution: sender.execution,
                identity: server))
    }
}
