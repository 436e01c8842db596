import RaftoralClient

struct Number: Codable, Sendable {
    var result: Int
}

@main
struct Caller {
    /// `RAFTORAL_ADDRESS=HOST:PORT,… caller`
    static func main() async throws {
        let cluster = try RaftoralClient.fromEnvironment()

        // The id makes the workflow easy to find again; a repetition by the same request id starts nothing twice.
        let handle = try await cluster.start(
            "fibonacci", input: ["n": 20], returning: Number.self, requestID: "fibonacci of 20, for Ada")
        print("fibonacci(20) =", try await handle.result().result)
    }
}
