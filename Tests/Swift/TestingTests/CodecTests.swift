import Foundation
import Raftoral
import RaftoralTesting
import XCTest

private struct Scrambler: PayloadCodec {
    var encoding = "binary/scrambled"
    var acceptsUnencoded = false

    func encode(_ payload: Payload) -> Payload { Payload(encoding: encoding, data: payload.data.map { ~$0 }) }

    func decode(_ payload: Payload) throws -> Payload {
        guard payload.encoding == encoding else { throw WorkflowFailure("no key for \(payload.encoding)") }
        return Payload(data: payload.data.map { ~$0 })
    }
}

/// Has a secret in every kind of value.
private struct Vault: Workflow {
    enum Failure: Error, Codable, Equatable, CustomStringConvertible {
        case refused(String)
        var description: String { "refused" }
    }
    typealias Progress = String
    static let echo = Update<String, String>("echo")
    static let content = Query<String>("content")

    func run(_ input: String, _ context: Context<Self>) async throws -> String {
        guard input == "secret" else { throw Failure.refused(input) }
        let step = try await context.step("read") { input + " step" }
        try await context.publish(Self.content, step)
        try await context.report(step)
        try await context.answer(Self.echo) {
            $0 + " answer"
        } validator: {
            if $0 != "secret" { throw Failure.refused($0) }
        }
        try await context.startChild(Listener.self, step, id: "child", options: .init(memo: ["note": step]))
        try await context.upsertSearchAttributes(["Stage": "open"])
        try await context.send(Listener.word, " sent", to: "child")
        try await context.continueAsNew(try await context.next(Listener.word))
    }
}

private struct Spiller: Workflow {
    static let echo = Update<String, String>("echo")

    func run(_ input: String, _ context: Context<Self>) async throws -> String {
        try await context.answer(Self.echo) {
            $0
        } validator: {
            if $0 != "go" { throw WorkflowFailure("no \($0)") }
        }
        do {
            return try await context.step("spill") { () throws -> String in throw WorkflowFailure("lost \(input)") }
        } catch let error as StepFailed {
            throw WorkflowFailure("heard \(error.message)")
        }
    }
}

/// Its decoder quotes a name that it does not know.
private enum Color: String, Codable { case red }

private struct Painter: Workflow {
    static let color = Signal<Color>("color")

    func run(_ color: Color, _ context: Context<Self>) async throws -> [String: Double] {
        _ = try await context.next(Self.color)
        return ["secret": .infinity]
    }
}

final class CodecTests: XCTestCase {
    func testValuesThatHaveNotPassedTheCodecAreRefused() async throws {
        try await withTestCluster(Listener(), Spiller(), codec: Scrambler()) { node, time in
            let plain = try RaftoralClient(peers: [node.address])
            _ = try await plain.start(Listener.self, "plain ", id: "input")
            let listener = try await node.start(Listener.self, "", id: "signal")
            _ = try await node.start(Spiller.self, "", id: "update")
            try await plain.workflow(Listener.self, id: "signal").send(Listener.word, "plain")
            try await time.advance(by: .seconds(1))
            await expectFailure("Encoded failure") {
                try await plain.workflow(Spiller.self, id: "update").update(Spiller.echo, "go")
            }
            expect(try await listener.status, is: .running)
            try await listener.send(Listener.word, "encoded")
            expect(try await listener.result(), is: "encoded")

            let refused = node.workflow(Listener.self, id: "input")
            let summary = try await refused.handle.describe().summary
            expect(try await node.waits(of: [summary])[summary.runID]?.isStuck, is: true)
            try await refused.cancel()
            await expectFailure("cancelled") { try await refused.result() }
            await plain.close()
        }
    }

    func testNoLogLineAndNoReasonQuotesAValue() async throws {
        let lines = Notes<String>()
        let configuration = NodeConfiguration(
            address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: temporaryDirectory(), bootstrap: true)
        let log = RaftoralLogger { lines.add("\($0.message) \($0.metadata)") }
        try await withNode(configuration, workflows: Painter(), codec: Scrambler(), log: log) { node in
            _ = try await node.start("Painter", input: "secret", returning: Int.self, id: "input")
            let signal = try await node.start(Painter.self, .red, id: "signal")
            try await signal.handle.send(WorkflowSignal<String>("color"), "secret")
            try await node.start(Painter.self, .red, id: "result").send(Painter.color, .red)
            let deadline = ContinuousClock.now + .seconds(30)
            func concealedIDs() -> [String] {
                let concealed = lines.all.filter { $0.contains("the codec hides") }
                return ["input", "signal", "result"].filter { id in concealed.contains { $0.contains(": \"\(id)\"") } }
            }
            while concealedIDs().count < 3, ContinuousClock.now < deadline {
                try await Task.sleep(for: .milliseconds(5))
            }
            XCTAssertEqual(concealedIDs().count, 3, "\(lines.all)")
            for id in concealedIDs() {
                let described = try await node.workflow(Painter.self, id: id).handle.describe()
                XCTAssertNil(Data(described.encoded()).range(of: Data("secret".utf8)), id)
            }
        }
        XCTAssertEqual(lines.all.filter { $0.contains("secret") }, [])
    }

    private func temporaryDirectory() -> String {
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
        addTeardownBlock { try? FileManager.default.removeItem(at: directory) }
        return directory.path
    }

    func testTheClusterSeesNoDescriptionOfAnError() async throws {
        try await withTestCluster(Spiller(), codec: Scrambler()) { node, time in
            let run = try await node.start(Spiller.self, "secret", id: "spiller")
            try await time.advance(by: .seconds(1))
            await expectFailure("no secret") { try await run.update(Spiller.echo, "secret") }
            expect(try await run.update(Spiller.echo, "go"), is: "go")
            await expectFailure("heard lost secret") { try await run.result() }
            let stored = try await run.handle.describe()
            XCTAssertNil(Data(stored.encoded()).range(of: Data("secret".utf8)))
            // A repair finds the step by this.
            let step = try XCTUnwrap(stored.checkpoints.first { $0.key == "spill" })
            XCTAssertTrue(!step.failure.isEmpty && stored.failure.hasPrefix(step.failure), stored.failure)
        }
    }

    func testTheClusterSeesNoValue() async throws {
        try await withTestCluster(Vault(), Listener(), codec: Scrambler()) { node, time in
            let client = try RaftoralClient(peers: [node.address], codec: Scrambler())
            let run = try await client.namespace("default")
                .start(Vault.self, "secret", options: .init(memo: ["note": "secret memo"]))
            try await time.advance(by: .seconds(1))
            await expectFailure("refused") { try await run.update(Vault.echo, "wrong secret") }
            expect(try await run.update(Vault.echo, "secret"), is: "secret answer")
            expect(try await run.query(Vault.content), is: "secret step")
            expect(try await run.progress.first { _ in true }, is: "secret step")
            expect(try await run.memo("note", as: String.self), is: "secret memo")
            try await time.advance(by: .seconds(1))
            expect(try await node.workflow(Listener.self, id: "child").result(), is: "secret step sent")
            let report = try await client.checkReplay(with: Vault())
            XCTAssertEqual(report.checkedCount, 1)
            XCTAssertTrue(report.divergences.isEmpty, "\(report.divergences)")

            try await run.send(Listener.word, "secret signal")
            try await time.advance(by: .seconds(2))
            do throws(WorkflowRunError<Vault.Failure>) {
                let result = try await run.result()
                XCTFail(result)
            } catch {
                XCTAssertEqual(error, .failed(.refused("secret signal")))
            }
            var count = 0
            for try await summary in node.workflows() {
                let stored = try await node.workflow(summary.workflowID, runID: summary.runID, returning: Int.self)
                    .describe()
                XCTAssertNil(Data(stored.encoded()).range(of: Data("secret".utf8)), summary.type)
                count += 1
            }
            XCTAssertEqual(count, 3)
            await client.close()
        }
    }

    func testAcceptedPlainValuesAreReadAndUnreadableOnesStallTheRun() async throws {
        try await withTestCluster(Listener(), codec: Scrambler(acceptsUnencoded: true)) { node, time in
            let plain = try RaftoralClient(peers: [node.address])
            let run = try await plain.start(Listener.self, "plain ", id: "plain")
            try await run.send(Listener.word, "word")
            expect(try await node.workflow(Listener.self, id: "plain").result(), is: "plain word")
            await expectFailure("binary/scrambled") { try await run.result() }

            let stranger = try RaftoralClient(peers: [node.address], codec: Scrambler(encoding: "other"))
            _ = try await stranger.start(Listener.self, "", id: "input")
            _ = try await node.start(Listener.self, "", id: "signal")
            try await stranger.workflow(Listener.self, id: "signal").send(Listener.word, "")
            try await time.advance(by: .seconds(1))
            expect(
                try await node.workflows(status: .running).reduce(into: []) { $0.append($1.stalled) },
                is: [
                    "the codec cannot decode the signal \"word\" at position 0: no key for other",
                    "the codec cannot decode the input: no key for other",
                ])
            await plain.close()
            await stranger.close()
        }
    }

    func testACodecHasToNameItsEncoding() async throws {
        let codec = Scrambler(encoding: Payload.jsonEncoding, acceptsUnencoded: true)
        try await withTestCluster(Listener(), codec: codec) { node, time in
            await expectFailure("kept the encoding") { try await node.start(Listener.self, "") }
            let json = Payload(data: Array("\"text\"".utf8))
            _ = try await node.startWorkflow(.init(workflowID: "l", type: "Listener", input: json))
            _ = try await node.signalWorkflow(.init(workflowID: "l", name: "word", value: json))
            try await time.advance(by: .seconds(1))
            let stalled = try await node.workflow(Listener.self, id: "l").handle.describe().summary.stalled
            XCTAssertTrue(stalled.hasPrefix("the codec cannot encode a value"), stalled)
        }
    }
}
