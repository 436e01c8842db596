import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages

/// The commands of a sample, with random options. `WorkflowCode` says when they are due.
struct SampleCode {
    typealias Command = WorkflowCode.Command

    private let start: Temporal.WorkflowExecutionStartedEventAttributes
    private let draw: RandomOptions

    init(_ start: Temporal.WorkflowExecutionStartedEventAttributes, salt: String) {
        self.start = start
        draw = RandomOptions(seed: (start.originalExecutionRunID + salt).utf8.reduce(0) { $0 &* 131 &+ UInt64($1) })
    }

    private var childID: String { "\(start.workflowID)-\(draw.number(1...2))" }

    /// - Parameter order: the word after `sample`.
    func commands(for order: String, _ tag: () -> String) -> [Command] {
        switch order {
        case "activities": (0..<3).map { _ in .scheduleActivityTaskCommandAttributes(draw.activity(id: tag())) }
        case "timers":
            (0..<2).map { _ in
                .startTimerCommandAttributes(.init(timerID: tag(), startToFireTimeout: draw.span(1...3_000)))
            }
        case "child": [child(tag())]
        case "downward": [signal(tag(), to: childID, orders: draw.one(of: ["idle", "complete", "fail"]))]
        case "upward": [signal(tag(), to: start.parentWorkflowExecution?.workflowID ?? "", orders: "idle")]
        case "cancellation":
            [
                .requestCancelExternalWorkflowExecutionCommandAttributes(
                    .init(workflowID: childID, control: draw.word(), childWorkflowOnly: draw.chance(50), reason: tag()))
            ]
        case "notes":
            [
                .modifyWorkflowPropertiesCommandAttributes(.init(upsertedMemo: draw.memo(removes: true))),
                .upsertWorkflowSearchAttributesCommandAttributes(
                    .init(searchAttributes: draw.attributes(removes: true))),
                .recordMarkerCommandAttributes(
                    .init(
                        markerName: tag(), details: ["data": draw.payloads()], header: draw.header(),
                        failure: draw.failure())),
            ]
        default: []
        }
    }

    /// Gives the command that ends the run its options.
    func completing(_ command: Command) -> Command {
        switch command {
        // The runs of a cron schedule pass results on across failures.
        case .failWorkflowExecutionCommandAttributes where start.cronSchedule.isEmpty || draw.chance(50):
            .failWorkflowExecutionCommandAttributes(.init(failure: draw.failure()))
        case .completeWorkflowExecutionCommandAttributes, .failWorkflowExecutionCommandAttributes:
            .completeWorkflowExecutionCommandAttributes(.init(result: draw.payloads()))
        case .cancelWorkflowExecutionCommandAttributes:
            .cancelWorkflowExecutionCommandAttributes(.init(details: draw.payloads()))
        case .continueAsNewWorkflowExecutionCommandAttributes: continuation()
        default: command
        }
    }

    private func continuation() -> Command {
        let isPolled = draw.chance(85)
        return .continueAsNewWorkflowExecutionCommandAttributes(
            .init(
                workflowType: draw.chance(50) ? draw.type() : nil,
                taskQueue: isPolled ? nil : .init(name: Predictions.unpolledQueue),
                input: Temporal.payloads(text: "\(draw.word()) \(draw.one(of: ["complete", "fail"]))"),
                workflowRunTimeout: draw.span(400...2_000, percent: isPolled ? 40 : 100),
                workflowTaskTimeout: draw.span(2_500...4_000, percent: 50),
                backoffStartInterval: draw.span(100...2_000, percent: 40),
                retryPolicy: draw.chance(40) ? draw.policy(mayBeEndless: false) : nil, header: draw.header(),
                memo: draw.chance(60) ? draw.memo() : nil, searchAttributes: draw.chance(60) ? draw.attributes() : nil))
    }

    private func child(_ tag: String) -> Command {
        let orders = [
            "idle", "sample upward", "complete", start.parentWorkflowExecution == nil ? "sample child" : "fail",
        ]
        let child =
            draw.chance(40)
            ? draw.chain(childID, tag: tag) : draw.start(childID, tag: tag, orders: draw.one(of: orders))
        let isPolled = child.workflowRunTimeout == nil || draw.chance(80)
        return .startChildWorkflowExecutionCommandAttributes(
            .init(
                workflowID: child.workflowID, workflowType: child.workflowType,
                taskQueue: isPolled ? draw.one(of: [child.taskQueue, nil]) : .init(name: Predictions.unpolledQueue),
                input: child.input,
                workflowExecutionTimeout: child.workflowExecutionTimeout, workflowRunTimeout: child.workflowRunTimeout,
                workflowTaskTimeout: child.workflowTaskTimeout,
                parentClosePolicy: draw.one(of: [.unspecified, .terminate, .abandon, .requestCancel]),
                control: draw.word(),
                workflowIDReusePolicy: draw.one(of: [.unspecified, .allowDuplicateFailedOnly, .rejectDuplicate]),
                retryPolicy: child.retryPolicy, cronSchedule: child.cronSchedule, header: child.header,
                memo: child.memo,
                searchAttributes: child.searchAttributes, priority: child.priority))
    }

    private func signal(_ tag: String, to id: String, orders: String) -> Command {
        .signalExternalWorkflowExecutionCommandAttributes(
            .init(
                execution: .init(workflowID: id), signalName: tag, input: Temporal.payloads(text: "- \(orders)"),
                control: draw.word(),
                childWorkflowOnly: draw.chance(50), header: draw.header()))
    }
}

extension Temporal.Command {
    /// SDKs add a summary to the commands that begin steps.
    init(_ attributes: Attributes, summary: String) {
        switch attributes {
        case .scheduleActivityTaskCommandAttributes, .startTimerCommandAttributes,
            .startChildWorkflowExecutionCommandAttributes:
            self.init(userMetadata: Temporal.payloads(text: summary), attributes: attributes)
        default: self.init(attributes: attributes)
        }
    }
}
