import RaftoralArguments
import RaftoralBase
import RaftoralMessages

extension ActivityCommand {
    struct Lost: ClientCommand {
        static let info = CommandInfo(
            name: "lost", summary: "List or retry the attempts whose results may be lost.",
            details:
                "A restore, promotion, recovery or import went back to a time when these attempts were running. Their workers may have done the work, or may still be doing it."
        )

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Option(help: Help("Only those of this workflow.", valueName: "id")) var workflow: String?
        @Option(help: Help("Only those of activities with this id.", valueName: "id")) var id: String?
        @Option(help: "Only those of this type of activity.") var type: String?
        @Flag(help: "Run them again now. That uses up no attempt, and a late result of the first run is refused.")
        var retry = false
        @Flag(help: "With --retry: also those that have no attempt left. Their work may then be done twice.")
        var repeatLastAttempts = false
        @Flag(help: "Keep waiting for them, and stop reporting them.") var dismiss = false

        private struct View: Encodable {
            let workflowID, runID, activityID, type, worker: String
            let attempt: Int32
            let isLast: Bool
            let startedMilliseconds: Int64
            let outcome: String
        }

        func validate() throws {
            if retry, dismiss { throw UsageError("Give either --retry or --dismiss.") }
            if repeatLastAttempts, !retry { throw UsageError("--repeat-last-attempts needs --retry.") }
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var views: [View] = []
            for lost in try await list(client) {
                views.append(
                    View(
                        workflowID: lost.workflowID, runID: lost.runUUID, activityID: lost.activityID,
                        type: lost.activityType, worker: lost.worker, attempt: lost.attempt, isLast: lost.isLast,
                        startedMilliseconds: lost.startedMilliseconds, outcome: try await decide(lost, client)))
                if retry || dismiss, views.count % 500 == 0 { Console.error("attempts done: \(views.count)") }
            }
            client.list("attempts", views, ["WORKFLOW", "ACTIVITY", "TYPE", "ATTEMPT", "STARTED", "WORKER", "OUTCOME"])
            {
                [
                    $0.workflowID, $0.activityID, $0.type, "\($0.attempt)" + ($0.isLast ? " (last)" : ""),
                    CivilDate.text(seconds: $0.startedMilliseconds / 1_000), $0.worker, $0.outcome,
                ]
            }
            let lastCount = views.count(where: \.isLast)
            guard retry, !repeatLastAttempts, lastCount > 0 else { return }
            throw ClientFailure(
                "Not retried, because they are last attempts: \(lastCount). Find out whether each has done its work.\n  • If so, use 'raftoral step complete' once it has paused. Or complete it by its id with an SDK, or with 'temporal activity complete'.\n  • If not, add --repeat-last-attempts."
            )
        }

        private func list(_ client: ClusterClient) async throws(ClientFailure) -> [LostAttempt] {
            var (request, all) = (ListLostAttemptsRequest(namespace: scope.name), [LostAttempt]())
            let deadline = client.environment.clock.now + .seconds(options.timeout)
            while true {
                let page = try await client.call(request)
                if page.isSearching {
                    guard client.environment.clock.now < deadline else {
                        throw ClientFailure(
                            "the cluster is still searching for lost attempts: try again, or raise --timeout",
                            .unavailable)
                    }
                    await client.pause(.milliseconds(200))
                    continue
                }
                all += page.attempts.filter {
                    workflow?.isExactly($0.workflowID) != false && id?.isExactly($0.activityID) != false
                        && type?.isExactly($0.activityType) != false
                }
                guard page.nextIndex > request.afterIndex else { return all }
                request.afterIndex = page.nextIndex
            }
        }

        private func isPaused(_ lost: LostAttempt, _ client: ClusterClient) async throws(ClientFailure) -> Bool {
            guard lost.isLast, !lost.workflowID.isEmpty else { return false }
            let request = GetPausedStepsRequest(
                namespace: scope.name, workflowID: lost.workflowID, runUUID: lost.runUUID)
            do throws(ClientFailure) {
                return try await client.call(request).steps.contains { $0.activityID.isExactly(lost.activityID) }
            } catch {
                // The run is gone, or the caller's role may not ask.
                guard error.exit == .unavailable else { return false }
                throw error
            }
        }

        private func decide(_ lost: LostAttempt, _ client: ClusterClient) async throws(ClientFailure) -> String {
            guard dismiss || retry && (repeatLastAttempts || !lost.isLast) else {
                return try await isPaused(lost, client) ? "paused" : "waits"
            }
            do throws(ClientFailure) {
                try await client.write(
                    DecideLostAttemptRequest(
                        namespace: scope.name, workflowID: lost.workflowID, runUUID: lost.runUUID,
                        activityID: lost.activityID, startedIndex: lost.startedIndex, retries: retry,
                        repeatsLastAttempt: repeatLastAttempts))
            } catch {
                guard error.code == .notFound else { throw error }
                return "ended"
            }
            return retry ? "retried" : "dismissed"
        }
    }
}
