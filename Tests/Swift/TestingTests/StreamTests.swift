import Foundation
import Raftoral
import RaftoralTesting
import XCTest

/// Emits in each of its runs, and continues as new until its input is 0.
private struct Talker: Workflow {
    let gate: Gate

    func run(_ rest: Int, _ context: Context<Self>) async throws -> Int {
        context.emit("not from a step")
        try await context.step("say", id: "first") {
            context.emit("a")
            context.emit("b")
            try await gate.pass()
            context.emit("c")
        }
        try await context.step("say", id: "second", on: .threadPool) { context.emit("d") }
        if rest > 0 { try await context.continueAsNew(rest - 1) }
        return rest
    }
}

private struct Stutterer: Workflow {
    static let isStrict = false
    private static let retry = RetryPolicy(initialBackoff: .milliseconds(1))
    private struct HungUp: Error {}

    func run(_: Void, _ context: Context<Self>) async throws {
        for isSilentAtLast in [false, true] {
            try await context.step("say", retry: Self.retry) { key in
                if key.attempt < 2 || !isSilentAtLast { context.emit("attempt \(key.attempt)") }
                if key.attempt < 2 { throw HungUp() }
            }
        }
    }
}

/// Its first attempt ignores its timeout, and emits when the second one has.
private struct Lingerer: Workflow {
    let hasEmitted = Gate()
    let hasEnded = Gate()

    func run(_: Void, _ context: Context<Self>) async throws {
        let retry = RetryPolicy(initialBackoff: .milliseconds(1))
        try await context.step("say", timeout: .milliseconds(200), retry: retry) { key in
            guard key.attempt > 1 else {
                try await Task.detached { try await hasEmitted.pass() }.value
                context.emit("late")
                return hasEnded.open()
            }
            hasEmitted.open()
            try await hasEnded.pass()
            context.emit("in time")
        }
    }
}

/// Emits texts of these sizes. Then it needs room for its own values.
private struct Flood: Workflow {
    func run(_ sizes: [Int], _ context: Context<Self>) async throws -> Int {
        try await context.step("flood") { for size in sizes { context.emit(String(repeating: "x", count: size)) } }
        return try await context.step("finish") { String(repeating: "y", count: 500_000) }.utf8.count
    }
}

extension WorkflowStream where Value == String {
    fileprivate var all: [StreamChunk<String>] {
        get async throws { try await reduce(into: []) { $0.append($1) } }
    }

    fileprivate var lines: [String] { get async throws { try await all.map(\.line) } }
}

extension StreamChunk where Value == String {
    fileprivate var line: String {
        guard case .value(let text) = content else { return "\(step): \(content)" }
        return "\(step): \(text.utf8.count > 20 ? "\(text.utf8.count)" : text)"
    }
}

final class StreamTests: XCTestCase {
    func testValuesComeWhileTheStepRunsAndResumeAtEachCursor() async throws {
        for host in Host.allCases {
            let gate = Gate()
            try await host.with(Talker(gate: gate), codec: Inverter()) { cluster, node in
                let run = try await cluster.start(Talker.self, 1, id: "talk")
                var chunks: [StreamChunk<String>] = []
                for try await chunk in run.stream(of: String.self) {
                    chunks.append(chunk)
                    if chunks.count == 2 { gate.open() }
                }
                let lines = ["say/first: a", "say/first: b", "say/first: c", "say/second: d"]
                expect(chunks.map(\.line), is: lines + lines.map { $0.replacing(":", with: "@2:") })
                for (index, chunk) in chunks.enumerated() {
                    expect(
                        try await run.stream(of: String.self, after: chunk.cursor).all,
                        is: Array(chunks[(index + 1)...]))
                }
                expect(try await cluster.workflow(Talker.self, id: "talk").stream(of: String.self).lines, is: lines)

                await expectFailure("expected Int") { for try await _ in run.stream(of: Int.self) {} }
                await expectFailure("not a valid cursor") { try await run.stream(of: String.self, after: "7").all }
                let uuid = chunks[0].cursor.prefix { $0 != ":" }
                for lost in ["\(uuid):999:1", "\(uuid):2:1:5"] {
                    await expectFailure("has lost the cursor") {
                        try await run.stream(of: String.self, after: lost).all
                    }
                }
                let plain = try RaftoralClient(peers: [node.address])
                await expectFailure("binary/inverted") {
                    try await plain.workflow(Talker.self, id: "talk").stream(of: String.self).all
                }
                await plain.close()
            }
        }
    }

    func testARetryRestartsItsStepAlsoIfItEmitsNothing() async throws {
        for host in Host.allCases {
            try await host.with(Stutterer()) { cluster, _ in
                expect(
                    try await cluster.start(Stutterer.self).stream(of: String.self).lines,
                    is: ["say: attempt 1", "say: restart", "say: attempt 2", "say#1: attempt 1", "say#1: restart"])
            }
        }
    }

    func testABodyThatOutlastsItsAttemptEmitsInVain() async throws {
        try await withTestCluster(Lingerer()) { cluster, _ in
            let chunks = try await cluster.start(Lingerer.self).stream(of: String.self).all
            expect(chunks.last?.line, is: "say: in time")
            XCTAssertFalse(chunks.contains { $0.content == .value("late") })
        }
    }

    func testWhatAStreamCannotTakeTruncatesItAndTheRunCompletes() async throws {
        for host in Host.allCases {
            try await host.with(Flood()) { cluster, _ in
                let run = try await cluster.start(Flood.self, [100, (256 << 10) - 2, 256 << 10, 100])
                expect(
                    try await run.stream(of: String.self).lines,
                    is: ["flood: 100", "flood: 262142", "flood: truncated"])
                expect(try await run.result(), is: 500_000)
            }
        }
    }

    func testAStreamLeavesAQuarterOfTheHistoryToItsRun() async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "streams-\(UUID())").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(
            address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: folder, bootstrap: true)
        configuration.limits.workflow.historyByteCountPerRunMax = 4_000_000
        try await withNode(configuration, workflows: Flood(), log: .silent) { node in
            // These are also more than may wait to be sent.
            let run = try await node.start(Flood.self, Array(repeating: 240_000, count: 72))
            expect(
                try await run.stream(of: String.self).lines,
                is: Array(repeating: "flood: 240000", count: 12) + ["flood: truncated"])
            expect(try await run.result(), is: 500_000)
        }
    }
}
