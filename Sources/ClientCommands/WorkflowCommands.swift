import ArgumentParser
import FoundationEssentials
import RaftoralBase
import RaftoralMessages

/// `raftoral workflow …`
package enum WorkflowCommands {
    package static let all: [any ParsableCommand.Type] = [
        Start.self, Result.self, Describe.self, List.self, Count.self, Signal.self, Cancel.self, Terminate.self,
        Pause.self, Unpause.self, Delete.self,
    ]

    struct Start: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Start a workflow.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption

        @Option(help: "The registered type, for example fibonacci.")
        var type: String

        @Option(name: .customLong("version"), help: "The version of the type, not of the program. 0: the highest.")
        var typeVersion: UInt32 = 0

        @Option(help: "The workflow's id. Default: a generated one.")
        var id: String = ""

        // Also when it begins with a minus sign.
        @Option(parsing: .unconditional, help: "The input, as JSON. (default: null)")
        var input: String?

        @Option(help: "A file with the input, as JSON; - for standard input.")
        var inputFile: String?

        @Option(help: "An id for this request. A repetition with the same one starts no second workflow.")
        var requestID: String = ""

        @Flag(help: "Wait for the result and print it.")
        var wait = false

        func validate() throws { try WorkflowInput.validate(input, orFile: inputFile) }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let input = try WorkflowInput.read(input, orFile: inputFile)
            let started = try await client.write(
                StartWorkflowRequest(
                    workflowID: id, type: type, version: typeVersion, input: Payload(data: Array(input.text.utf8)),
                    requestID: requestID.isEmpty ? UUID().uuidString : requestID, namespace: scope.namespace))
            let run = RunNames(id: started.runID, uuid: started.runUUID)
            if !wait || options.output == .table {
                client.report(run.json(with: ["workflowID": started.workflowID]), "▶ \(started.workflowID), run \(run)")
            }
            if wait { try await client.printResult(of: started.workflowID, run: run, in: scope.namespace) }
        }
    }

    struct Result: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Wait for the end of a workflow and print its result.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: RunTarget

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let names =
                target.run == nil ? nil : try await client.resolve(target.run, of: target.id, in: target.namespace)
            try await client.printResult(of: target.id, run: names, in: target.namespace)
        }
    }

    struct Describe: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Show a workflow and every recorded step.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: RunTarget

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.describe(target.run, of: target.id, in: target.namespace)
            let waits = await client.waits(of: [answer.summary], in: target.namespace)
            guard options.output == .table else { return Console.json(WorkflowView(answer, waits[answer.summary])) }
            let summary = answer.summary
            Console.show("\(summary.workflowID), run \(summary.names): \(summary.title)")
            let queue = summary.taskQueue.isEmpty ? "" : ", task queue \(summary.taskQueue)"
            let place = summary.isSwift ? ", owner node \(summary.ownerNodeID), epoch \(summary.epoch)" : queue
            Console.show("status \(waits.status(of: summary))\(place)")
            if answer.isExported { Console.show("in cold storage") }
            if !summary.stalled.isEmpty { Console.show("stalled: \(summary.stalled)") }
            let end =
                summary.status.isEnded ? ", took \(age(summary.startedMilliseconds, summary.endedMilliseconds))" : ""
            Console.show("started \(age(summary.startedMilliseconds, waits.nowMilliseconds)) ago\(end)")
            if let wait = waits[summary] {
                Console.show(wait.isStuck ? "stuck: \(wait.summary)" : "waits for \(waits.text(of: wait))")
                for remedy in [wait.remedy] + wait.stuckChildren.map(\.remedy) where !remedy.isEmpty {
                    Console.show("  → \(remedy)")
                }
            }
            if let trace = answer.trace { Console.show("trace \(trace.traceID), started by span \(trace.parentID)") }
            let arguments = answer.arguments.map(payloadText)
            Console.show("input \(arguments.isEmpty ? "-" : arguments.joined(separator: ", "))")
            if summary.status.isEnded {
                Console.show(
                    answer.failure.isEmpty
                        ? "result \(answer.result.map(payloadText) ?? "-")" : "failure \(answer.failure)")
            }
            if !answer.nextIdempotencyKey.isEmpty {
                Console.show("idempotency key of the first step without a result: \(answer.nextIdempotencyKey)")
            }
            guard !answer.checkpoints.isEmpty else { return }
            Console.show("")
            guard summary.isSwift else {
                return Console.table(
                    ["EVENT", "PENDING", "NAME", "ATTEMPT"],
                    answer.checkpoints.map { ["\($0.position)", $0.kind, $0.key, "\($0.attempt)"] })
            }
            Console.table(
                ["POSITION", "KIND", "KEY", "EPOCH", "ATTEMPT", "LOG INDEX", "IDEMPOTENCY KEY", "VALUE"],
                answer.checkpoints.map {
                    [
                        "\($0.position)", $0.kind, $0.key, "\($0.epoch)", "\($0.attempt)", "\($0.logIndex)",
                        $0.idempotencyKey.isEmpty ? "-" : $0.idempotencyKey,
                        $0.failure.isEmpty ? $0.value.map(payloadText) ?? "-" : "✗ \($0.failure)",
                    ]
                })
        }
    }

    struct List: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "List workflows, newest first.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Option(help: "Only this type.") var type: String = ""
        @Option(help: "running, completed, failed, cancelled, terminated or timedOut.") var status: WorkflowStatus?
        @Option(
            name: .shortAndLong, help: "Only runs that match this list filter of Temporal. Running ones come first.")
        var query: String = ""
        @Flag(help: "Only runs that are stuck.") var stuck = false
        @Option(help: "The number of workflows on a page, up to 1000.") var limit: UInt32 = 100
        @Option(help: "The page to show, as the previous page prints it.") var page: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let reasons = "RaftoralWaitReason IN ('NoWorker', 'WorkflowTaskFails', 'ActivityFails', 'Backlog', 'Limit')"
            let query = !stuck ? query : query.isEmpty ? reasons : "\(reasons) AND (\(query))"
            let answer = try await client.call(
                ListWorkflowsRequest(
                    type: type, status: status, pageSize: limit, pageToken: page, namespace: scope.namespace,
                    query: query))
            let waits = await client.waits(of: answer.workflows, in: scope.namespace)
            if options.output == .json {
                return Console.json(
                    ListView(
                        workflows: answer.workflows.map { SummaryView($0, waits[$0]) }, nextPage: answer.nextPageToken))
            }
            Console.table(
                ["WORKFLOW", "RUN", "TYPE", "STATUS", "OWNER", "STEPS", "AGE", "WAITS FOR"],
                answer.workflows.map {
                    [
                        $0.workflowID, "\($0.names)", $0.title, waits.status(of: $0),
                        $0.isSwift ? "\($0.ownerNodeID)" : "-",
                        "\($0.checkpointCount)", age($0.startedMilliseconds, waits.nowMilliseconds),
                        waits[$0].map(waits.text) ?? "",
                    ]
                })
            if !answer.nextPageToken.isEmpty { Console.out("more: --page \(answer.nextPageToken)") }
        }
    }
}

extension WorkflowStatus: ExpressibleByArgument {
    /// The names of listings in any case, also `TIMED_OUT`, and the numbers of the protocol.
    public init?(argument: String) {
        let name = argument.lowercased().filter { $0.isLetter || $0.isNumber }
        guard let match = Self.allCases.first(where: { "\($0)".lowercased() == name || "\($0.rawValue)" == name })
        else {
            return nil
        }
        self = match
    }

    public static var allValueStrings: [String] { allCases.map { "\($0)" } }
    public static var allValueDescriptions: [String: String] { [:] }
}

extension ClusterClient {
    /// Prints how the run ended; a run that did not complete makes the command fail.
    func printResult(of workflow: String, run: RunNames?, in namespace: String) async throws(ClientFailure) {
        let answer = try await result(of: workflow, run: run?.id, in: namespace)
        if options.output == .json {
            Console.json(ResultView(answer, workflow: workflow, run: run))
        } else if answer.status == .completed {
            Console.data(
                answer.result.map { $0.encoding == Payload.jsonEncoding ? $0.data : Array(payloadText($0).utf8) } ?? [])
        }
        guard answer.status == .completed else {
            throw ClientFailure("\(workflow): \(answer.status)\(answer.failure.isEmpty ? "" : ": \(answer.failure)")")
        }
    }

    /// Waits as long as it takes, or as --timeout says. A node that goes away meanwhile is asked again for a while: it may
    /// come back.
    private func result(
        of workflow: String, run: RunID?, in namespace: String
    ) async throws(ClientFailure) -> GetWorkflowResultResponse {
        let deadline = environment.clock.now + .seconds(options.timeout)
        while true {
            do throws(ClientFailure) {
                return try await call(
                    GetWorkflowResultRequest(workflowID: workflow, runID: run, namespace: namespace),
                    waits: options.givenTimeout == nil)
            } catch {
                if error.isTimeout {
                    let option = namespace.isEmpty ? "" : " --namespace \(namespace)"
                    throw ClientFailure(
                        "\(workflow) has not ended within \(options.timeout) s\n  • It continues: "
                            + "'raftoral workflow result \(workflow)\(option)' waits again.", .unavailable)
                }
                guard error.mayPass, environment.clock.now < deadline else { throw error }
            }
            await pause(.milliseconds(200))
        }
    }
}
