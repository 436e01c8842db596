import FoundationEssentials
import RaftoralArguments
import RaftoralBase
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

extension ActivityCommand {
    /// A standalone activity, or pending activities of a workflow.
    struct Selection: ArgumentGroup {
        struct Match {
            var id, runID: String
            var type = ""
            var priority: [UInt8] = []
        }

        private struct View: Encodable {
            var workflowID: String
            var activityIDs: [String]
        }

        @Argument(help: "The activity's id. Optional if the workflow has only one pending activity.") var id: String?
        @Option(
            "--workflow --workflow-id",
            help: "The activity's workflow. Omit it for a standalone activity.")
        var workflow: String = ""
        @Option(
            "--type --activity-type",
            help: "Instead of an id: the workflow's pending activities of this type.")
        var type: String?
        @Option("--run --run-id", help: "The run's id. Default: the newest run.") var run: String?
        @Include var scope: NamespaceOption

        func validate() throws {
            if id == nil, workflow.isEmpty {
                throw UsageError("Give the id of a standalone activity, or --workflow.")
            }
            if id != nil, type != nil { throw UsageError("Give an activity id or --type, not both.") }
        }

        /// - Parameter together: changes all matches by one call, or none. It returns false if it does not apply.
        func send<Request: MethodRequest>(
            _ outcome: String, _ client: ClusterClient, _ request: (Match) -> Request,
            together: ([Match]) async throws(ClientFailure) -> Bool = { _ in false }
        ) async throws(ClientFailure) {
            if workflow.isEmpty, let id {
                try await client.write(request(try await standalone(id, client)))
                return client.report(["activityID": id], "activity \(id) \(outcome)")
            }
            let matches = try await pending(client)
            let isDone = matches.count > 1 ? try await together(matches) : false
            var changed: [String] = []
            for match in matches {
                do throws(ClientFailure) {
                    if !isDone { try await client.write(request(match)) }
                } catch {
                    guard error.exit == .notFound, matches.count > 1 else { throw error }
                    Console.error("! activity \(match.id) has already ended".escapingControls())
                    continue
                }
                changed.append(match.id)
                if client.options.output == .table {
                    Console.show("activity \(match.id) (\(match.type)) of \(workflow) \(outcome)")
                }
            }
            if client.options.output == .json { Console.json(View(workflowID: workflow, activityIDs: changed)) }
        }

        private func standalone(_ id: String, _ client: ClusterClient) async throws(ClientFailure) -> Match {
            do throws(ClientFailure) {
                let answer = try await client.call(
                    Temporal.DescribeActivityExecutionRequest(namespace: scope.name, activityID: id, runID: run ?? ""))
                return Match(id: id, runID: answer.runID, priority: answer.info?.priority ?? [])
            } catch {
                throw error.exit == .notFound ? error.adding("For an activity of a workflow, give --workflow.") : error
            }
        }

        private func pending(_ client: ClusterClient) async throws(ClientFailure) -> [Match] {
            let details = try await client.details(
                of: try await client.execution(run, of: workflow, in: scope.namespace), in: scope)
            let runID = details.workflowExecutionInfo?.execution?.runID ?? ""
            let all = details.pendingActivities.map {
                Match(id: $0.activityID, runID: runID, type: $0.activityType?.name ?? "", priority: $0.priority ?? [])
            }
            guard !all.isEmpty else { throw ClientFailure("\(workflow) has no pending activity.", .notFound) }
            let known =
                "Pending: "
                + shortened(all.map { "id \($0.id) (type \($0.type))" }.joined(separator: ", "), byteCountMax: 400)
            guard let wanted = id ?? type else {
                if all.count == 1 { return all }
                throw ClientFailure("\(workflow) has \(all.count) pending activities. Give an id or --type.").adding(
                    known)
            }
            let matches = all.filter { (id == nil ? $0.type : $0.id).isExactly(wanted) }
            guard matches.isEmpty else { return matches }
            throw ClientFailure(
                "\(workflow) has no pending activity with the \(id == nil ? "type" : "id") '\(wanted)'.", .notFound
            ).adding(known)
        }
    }

    struct Pause: ClientCommand {
        static let info = CommandInfo(
            name: "pause", summary: "Pause an activity, so that no new attempt starts.")

        @Include var target: Selection
        @Option(help: "The reason for the pause.") var reason: String = ""
        @Include var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await target.send("is paused", client) {
                Temporal.PauseActivityExecutionRequest(
                    namespace: target.scope.name, workflowID: target.workflow, activityID: $0.id, runID: $0.runID,
                    identity: "raftoral", reason: reason, requestID: UUID().uuidString)
            }
        }
    }

    struct Unpause: ClientCommand {
        static let info = CommandInfo(
            name: "unpause", summary: "Resume a paused activity.", aliases: ["resume"])

        @Include var target: Selection
        @Option(help: "The reason for resuming it.") var reason: String = ""
        @Include var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await target.send("continues", client) {
                Temporal.UnpauseActivityExecutionRequest(
                    namespace: target.scope.name, workflowID: target.workflow, activityID: $0.id, runID: $0.runID,
                    identity: "raftoral", reason: reason, requestID: UUID().uuidString)
            }
        }
    }

    struct Reset: ClientCommand {
        static let info = CommandInfo(
            name: "reset", summary: "Retry an activity now, and count its attempts from 1.")

        @Include var target: Selection
        @Flag(help: "Do not resume the activity if it is paused.") var keepPaused = false
        @Flag(help: "Discard the details of its last heartbeat.") var resetHeartbeat = false
        @Include var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await target.send("is reset", client) {
                Temporal.ResetActivityExecutionRequest(
                    namespace: target.scope.name, workflowID: target.workflow, activityID: $0.id, runID: $0.runID,
                    identity: "raftoral", keepPaused: keepPaused, requestID: UUID().uuidString,
                    resetHeartbeat: resetHeartbeat)
            }
        }
    }

    struct Update: ClientCommand {
        static let info = CommandInfo(
            name: "update", summary: "Change the task queue, timeouts or retries of an activity.",
            details: "Options that you do not give keep their values. A timeout of 0s removes that timeout.",
            aliases: ["update-options"])

        @Include var target: Selection
        @Include var settings: ActivitySettings
        @Flag(help: "Restore the options that the activity started with.") var restoreOptions = false
        @Include var options: ClientOptions

        func validate() throws { try settings.validateChange(restores: restoreOptions) }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await target.send("is updated", client) {
                Temporal.UpdateActivityExecutionOptionsRequest(
                    namespace: target.scope.name, workflowID: target.workflow, activityID: $0.id, runID: $0.runID,
                    identity: "raftoral", activityOptions: restoreOptions ? nil : settings.values(keeping: $0.priority),
                    updateMask: settings.mask, restoreOriginal: restoreOptions, requestID: UUID().uuidString)
            } together: { (matches) async throws(ClientFailure) -> Bool in
                // The new options may fit some of the activities, and not the others.
                let values = matches.map { settings.values(keeping: $0.priority) }
                let mask = settings.mask.map { Temporal.FieldMask(paths: $0.paths.filter { $0 != "priority" }) }
                let areAlike = values.allSatisfy { $0 == values[0] }
                guard areAlike || mask?.paths.isEmpty == false else { return false }
                try await client.write(
                    Temporal.UpdateActivityOptionsRequest(
                        namespace: target.scope.name,
                        execution: .init(workflowID: target.workflow, runID: matches[0].runID),
                        identity: "raftoral", activityOptions: restoreOptions ? nil : values[0],
                        updateMask: areAlike ? settings.mask : mask, restoreOriginal: restoreOptions,
                        activity: .type(matches[0].type)))
                // Each gets its own priority afterwards, which none can refuse.
                return areAlike
            }
        }
    }
}
