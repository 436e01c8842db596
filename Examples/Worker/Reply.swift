import RaftoralWorker

struct Reply: Workflow {
    let generate: @Sendable (_ question: String) -> AsyncThrowingStream<String, any Error>

    func run(_ question: String, _ context: Context<Self>) async throws -> String {
        try await context.step("write") {
            var text = ""
            for try await token in generate(question) {
                context.emit(token)
                text += token
            }
            return text
        }
    }
}

struct Screen {
    var text = ""
    var cursor: String?
}

func show(_ replyID: String, on screen: inout Screen, from cluster: some WorkflowClient) async throws {
    for try await chunk in cluster.workflow(Reply.self, id: replyID).stream(of: String.self, after: screen.cursor) {
        switch chunk.content {
        case .value(let token): screen.text += token
        case .restart: screen.text = ""
        case .truncated: screen.text += " [incomplete]"
        }
        screen.cursor = chunk.cursor
    }
}
