import Foundation
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralFeatures
import RaftoralTransport
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralCluster
@testable import RaftoralWorkflows

/// Entries that released programs have written keep their results: Tests/Releases/README.md.
final class ReleasedLogTests: XCTestCase {
    private struct RecordedEntry: Decodable {
        var index: UInt64
        var data: Data
        /// The call that proposed the entry, and what the released program answered. Nil for entries without a caller.
        var call: String?
        var answer: [String: String]?
    }

    func test_everyEntryOfAReleaseHasTheResultThatItsCallerGot() throws {
        let releases = URL(fileURLWithPath: #filePath + "/../../../Releases").standardized.path
        let logs = try FileManager.default.subpathsOfDirectory(atPath: releases).filter {
            $0.hasSuffix("entries.json.gz")
        }
        XCTAssertGreaterThanOrEqual(logs.count, 3)
        for log in logs.sorted() {
            let entries = try JSONDecoder().decode([RecordedEntry].self, from: gunzip("\(releases)/\(log)"))
            XCTAssertGreaterThan(entries.count { $0.answer != nil }, 30, log)
            let differences = try differences(in: entries)
            XCTAssert(
                differences.isEmpty,
                "\(log): \(differences.count) answers have changed:\n\(differences.prefix(10).joined(separator: "\n"))")
        }
    }

    /// Applies the entries to an empty machine. An answer may have more fields than the recorded one.
    private func differences(in entries: [RecordedEntry]) throws -> [String] {
        let features: [any Feature.Type] = [WorkerDeployments.self, Batches.self, Nexus.self, Schedules.self]
        // This machine has no store, so all runs must fit into its cache.
        var limits = WorkflowLimits()
        limits.cacheByteCountMax = 1 << 40
        let machine = EngineMachine(group: .firstWorkflows, features: features + Bench.features, limits: limits)
        return try entries.flatMap { entry in
            let envelope = try ProposalEnvelope(decoding: Array(entry.data))
            let applied = AppliedEntry(
                index: LogIndex(entry.index), timeMilliseconds: envelope.time.workflows,
                origin: envelope.origin)
            let proposal = ProposedCommand(nil)
            XCTAssertTrue(machine.apply(envelope.payload, applied, proposal: proposal))
            let answer = fields(of: proposal)
            return (entry.answer ?? [:]).filter { answer[$0.key] != $0.value }.map { name, value in
                "entry \(entry.index), \(entry.call ?? ""): \(name) was '\(value)', and is '\(answer[name] ?? "absent")'"
            }
        }
    }

    private func gunzip(_ path: String) throws -> Data {
        let (process, output) = (Process(), Pipe())
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = ["gzip", "-dc", path]
        process.standardOutput = output
        try process.run()
        defer { process.waitUntilExit() }
        return output.fileHandleForReading.readDataToEndOfFile()
    }

    // MARK: - Results in the words of Tests/Python/compatibility/recorder.py

    private func fields(of proposal: ProposedCommand) -> [String: String] {
        let own = proposal.commandResult.map(fields) ?? proposal.executionResult.map(fields) ?? ["status": "unreadable"]
        var all = own.merging(["status": "0"]) { own, _ in own }
        all["success"] = "\(all["status"] == "0")"
        return all
    }

    private func fields(of result: CommandResult) -> [String: String] {
        switch result {
        case .started(let run, _): ["run_id": "\(run)"]
        case .variable(let revision): ["revision": "\(revision)"]
        case .swapped(let isSwapped, let revision): ["swapped": "\(isSwapped)", "revision": "\(revision)"]
        case .deleted(let existed): ["existed": "\(existed)"]
        case .duplicate, .refused: ["status": "\(result.status.code.rawValue)"]
        default: [:]
        }
    }

    private func fields(of result: ExecutionResult) -> [String: String] {
        switch result {
        case .started(_, let runID, let isNew, let task): ["run_id": runID, "started": "\(isNew)", "task": text(task)]
        case .task(let token): ["task": text(token), "step": text(token)]
        case .completed(let next, let activities, let resetEventID):
            [
                "task": text(next), "activities": activities.map(text).joined(separator: " "),
                "reset_history_event_id": "\(resetEventID)",
            ]
        case .done: ["step": "stored"]
        case .decided(_, let activities): ["step": (["decided"] + activities.map(text)).joined(separator: " ")]
        case .heartbeat(let isCancelRequested, let isPaused, let isReset):
            [
                "cancel_requested": "\(isCancelRequested)", "activity_paused": "\(isPaused)",
                "activity_reset": "\(isReset)",
            ]
        case .refused(let rejection): ["status": "\(rejection.status.code.rawValue)"]
        case .duplicate: ["status": "duplicate"]
        default: [:]
        }
    }

    private func text(_ token: TaskToken?) -> String {
        token.map { "\($0.run.rawValue)/\($0.scheduledEventID)/\($0.startedIndex.rawValue)" } ?? ""
    }
}
