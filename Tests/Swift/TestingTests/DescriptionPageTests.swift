import Raftoral
import RaftoralTesting
import XCTest

private struct Crawl: Workflow {
    func run(_ byteCount: Int, _ context: Context<Self>) async throws -> String {
        async let word = context.next(Listener.word)
        for page in 0..<5 {
            _ = try await context.step("read", id: page) { String(repeating: "x", count: byteCount) }
        }
        return try await word
    }
}

final class DescriptionPageTests: XCTestCase {
    func testAHistoryLargerThanAnAnswerIsDescribedAndChecked() async throws {
        try await withTestCluster(Crawl()) { node, time in
            _ = try await node.start(Crawl.self, 1_000_000, id: "large")
            try await time.advance(by: .seconds(1))
            let client = try RaftoralClient(peers: [node.address])
            expect(try await client.workflow(Crawl.self, id: "large").steps.count, is: 6)
            let report = try await client.checkReplay(with: Crawl())
            XCTAssertEqual([report.checkedCount, report.divergences.count], [1, 0])
            await client.close()
        }
    }

    func testACheckpointThatChangesBetweenPagesComesAgain() async throws {
        try await withTestCluster(Crawl()) { node, time in
            let run = try await node.start(Crawl.self, 10, id: "small")
            try await time.advance(by: .seconds(1))
            var request = DescribeWorkflowRequest(workflowID: "small", pageByteCount: 1)
            var pages: [DescribeWorkflowResponse] = []
            repeat {
                if pages.count == 5 {
                    try await run.send(Listener.word, "done")
                    _ = try await run.result()
                }
                pages.append(try await node.describeWorkflow(request))
                request.pageToken = pages[pages.count - 1].nextPageToken
            } while !request.pageToken.isEmpty && pages.count < 20
            // The input, the wait, 5 steps, the wait again, and the result.
            XCTAssertEqual(pages.map(\.checkpoints.count), [0, 1, 1, 1, 1, 1, 1, 1, 0])
            XCTAssertEqual(pages.flatMap(\.checkpoints).filter { $0.key == "word" }.map(\.isPending), [true, false])
            XCTAssertEqual(pages.map { $0.input != nil }.lastIndex(of: true), 0)
            XCTAssertEqual(pages.map { $0.result != nil }.firstIndex(of: true), 8)
            request.pageToken = "1-"
            await expectFailure("page_token") { [request] in try await node.describeWorkflow(request) }
        }
    }
}
