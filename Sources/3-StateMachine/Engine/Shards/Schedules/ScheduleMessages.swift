import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// A schedule stays at the home of its namespace. It sends orders to runs in other shards, and these send reports back.
extension Deliveries {
    /// Nil: the order has to wait.
    /// - Parameter owner: names the node of this group that gets a Swift run.
    func obey(_ order: ScheduleOrder, owner: FunctionState?, _ change: inout Change) -> OrderAnswer? {
        let command = try? ExecutionCommand(stored: order.command)
        if case .start(var start)? = command, start.request.workflowID.isExactly(order.workflowID) {
            if let owner {
                start.function?.owner = owner.owner
                start.function?.ownerIncarnation = owner.ownerIncarnation
            }
            do throws(ExecutionRejection) {
                return OrderAnswer(toStart: try engine.perform(.start(start), &change))
            } catch {
                return error == .awaitsRoom ? nil : OrderAnswer(toStart: .refused(error))
            }
        }
        guard let run = engine.lookUp(workflowID: order.workflowID), run.state.firstRunID == order.firstRunID else {
            return OrderAnswer(isMissing: true)
        }
        guard run.isRunning else { return OrderAnswer(isMissing: run.outbox.remote.isEmpty) }
        switch command {
        case .cancel(let cancel): engine.update(run, &change) { $0.requestCancel(cancel.request, &$1) }
        case .terminate(let terminate): engine.update(run, &change) { $0.terminate(terminate.request, &$1) }
        default: break
        }
        return OrderAnswer()
    }
}

extension OrderAnswer {
    package init(toStart result: ExecutionResult) {
        switch result {
        case .started: self.init()
        case .refused(.exhausted): self.init(mustWait: true)
        case .refused(.alreadyStarted): self.init(isIDTaken: true)
        case .refused(.alreadyEnded): self.init(isIDSpent: true)
        case .refused(.invalid(let reason)), .refused(.precondition(let reason)): self.init(problem: reason)
        default: self.init(problem: "its namespace is deprecated")
        }
    }
}

extension ScheduleReport {
    /// For a run that has just ended or resumed.
    package init(of run: Execution, scheduleID: String = "") {
        self.init(
            scheduleID: scheduleID, workflowID: run.request.workflowID, firstRunID: run.state.firstRunID,
            run: run.id.index, status: run.state.status, isImported: run.hold.isImported)
        switch run.isRunning ? nil : run.history.last {
        case .workflowExecutionCompletedEventAttributes(let end): outcome = .init(result: end.result)
        case .workflowExecutionFailedEventAttributes(let end): outcome = .init(failure: end.failure)
        case .workflowExecutionTimedOutEventAttributes:
            outcome = .init(failure: Temporal.Failure.ofWorkflowTimeout.encoded())
        default: break
        }
    }
}

extension Execution {
    /// Of the schedule that has begun the chain. Continue-as-new may drop the search attribute, but it keeps the identity. Neither
    /// needs a mark, which a run from before a halving would lack.
    package var scheduleID: String? {
        let (identity, prefix) = (request.identity.utf8, ScheduleOrder.identity(of: "", in: namespaceName).utf8)
        let named =
            identity.starts(with: prefix) ? String(decoding: identity.dropFirst(prefix.count), as: UTF8.self) : nil
        return named ?? request.scheduleID
    }

    /// Tells a schedule in another shard that the run has ended or resumed.
    func reportToRemoteSchedule() {
        guard namespace?.isHome == false, kind == .workflow, successor == nil, let id = scheduleID else { return }
        outbox.send(.scheduleReport(ScheduleReport(of: self, scheduleID: id)))
    }
}

extension ScheduleOrder {
    /// How a schedule calls itself in histories.
    package static func identity(of scheduleID: String, in namespace: String) -> String {
        "temporal-scheduler-\(namespace)-\(scheduleID)"
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    package static let scheduleAttribute = "TemporalScheduledById"

    /// Of the schedule that says it has started the run.
    package var scheduleID: String? {
        guard let payload = searchAttributes?.indexedFields[Self.scheduleAttribute],
            case .text(let text)? = SearchAttributeValue(payload.data)?.scalars.first
        else { return nil }
        return SearchAttributeValue.unescaped(text)
    }

    /// The time for which a schedule has started the run, or the first run of its chain. 0: none has.
    var scheduledMilliseconds: Int64 {
        guard let payload = searchAttributes?.indexedFields[SDKName.scheduledTimeAttribute],
            case .text(let text)? = SearchAttributeValue(payload.data)?.scalars.first
        else { return 0 }
        return (SearchAttributeValue.microseconds(text) ?? 0) / 1_000
    }
}

extension Execution {
    /// When the home has drawn the id of a scheduled run. A restore that has only its order begins a second run with that id.
    package var millisecondsOfOrderedID: Int64? {
        guard namespace?.isSpread == true, request.searchAttributes?.areOfScheduledRun == true else { return nil }
        return Int64(state.runID.prefix(13).filter { $0 != "-" }, radix: 16)
    }
}
