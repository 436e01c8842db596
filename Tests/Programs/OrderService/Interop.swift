import Foundation
import Raftoral
import RaftoralS3

// The Swift side of Tests/Python/functions/test_swift_values.py.

/// Its step emits, waits for the file `speak`, and emits again. The run ends with the signal `end`.
struct Speaker: Workflow {
    func run(_: Void, _ context: Context<Self>) async throws {
        try await context.step("speak", id: "Ada") {
            context.emit("a")
            context.emit("b")
            try await context.pause(untilThereIs: "speak")
            context.emit("z")
        }
        _ = try await context.next(WorkflowSignal<String?>("end"))
    }
}

/// Its first step fails until the file `speak` exists. Beside it, the second one waits for the file `join`.
struct Duet: Workflow {
    func run(_: Void, _ context: Context<Self>) async throws {
        async let first: Void = context.step("first") {
            context.emit("a")
            if !FileManager.default.fileExists(atPath: "speak") { throw WorkflowFailure("it is hoarse") }
        }
        try await context.step("second") {
            try await context.pause(untilThereIs: "join")
            context.emit("b")
        }
        try await first
    }
}

/// Passes a text through a step, and through the function `echo` of another SDK. Then it appends a signal.
struct Relay: Workflow {
    struct Input: Codable {
        var queue: String
        var text: String
    }

    func run(_ input: Input, _ context: Context<Self>) async throws -> String {
        let text = try await context.step("add") { input.text + "s" }
        let echo: String = try await context.child("echo", on: input.queue, text, id: "\(context.workflowID)/echo")
        return echo + (try await context.next(WorkflowSignal<String>("more")))
    }
}

/// Gets a text of this size from a child, which has it from its step.
struct Weigher: Workflow {
    struct Maker: Workflow {
        func run(_ text: String, _ context: Context<Self>) async throws -> String {
            try await context.step("copy") { text }
        }
    }

    func run(_ size: Int, _ context: Context<Self>) async throws -> Int {
        try await context.child(Maker.self, String(repeating: "x", count: size), id: "\(context.workflowID)/maker").utf8
            .count
    }
}

extension WorkflowContext {
    fileprivate func pause(untilThereIs file: String) async throws {
        for _ in 0..<6_000 where !FileManager.default.fileExists(atPath: file) {
            try await pause(for: .milliseconds(50))
        }
    }
}

enum Interop {
    /// A text, or nil for any other value.
    private struct Word: Decodable {
        let text: String?
        init(from decoder: any Decoder) { text = try? String(from: decoder) }
    }

    static var store: (any PayloadStore)? {
        get async throws {
            guard let place = flag("--store") else { return nil }
            return place.hasPrefix("s3://") ? try await S3PayloadStore(place) : try FolderPayloadStore(place)
        }
    }

    /// Prints each chunk of a workflow's stream as a line of JSON.
    static func printStream(of id: String, at peers: [HostPort]) async throws {
        let run = try RaftoralClient(peers: peers).workflow(id, returning: Word.self)
        for try await chunk in run.stream(of: Word.self, after: flag("--after")) {
            var line = ["kind": "\(chunk.content)", "step": chunk.step, "cursor": chunk.cursor]
            if case .value(let word) = chunk.content {
                line["kind"] = "value"
                line["value"] = word.text
            }
            print(String(decoding: try JSONEncoder().encode(line), as: UTF8.self))
            fflush(nil)
        }
    }
}
