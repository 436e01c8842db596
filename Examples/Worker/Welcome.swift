import RaftoralWorker

struct Welcome: Workflow {
    func run(_ name: String, _ context: Context<Self>) async throws -> String {
        let account = try await context.step("open account") { key in "\(name.lowercased())-\(key.suffix(4))" }
        try await context.sleep(for: .seconds(1))
        return try await context.step("greet") { "Welcome, \(name)! Your account is \(account)." }
    }
}

/// A worker for a cluster that runs elsewhere. Start as many as you like.
@main
struct WelcomeWorker {
    static func main() async throws {
        let worker = try WorkflowWorker(.fromEnvironment()) { Welcome() }
        try await worker.serveUntilTerminated()
    }
}
