import RaftoralWorker

struct Job: Codable {
    var customer: String
    var shelf: String
}

struct Report: Workflow {
    static let runLimit = WorkflowLimit(50, perKey: 2)
    static let runKey = WorkflowKey<Job> { $0.customer }

    func run(_ job: Job, _ context: Context<Self>) async throws {
        let count = try await context.step("count") { job.shelf.count }
        try await context.child(Notify.self, "\(job.shelf) has \(count) items", id: "mail of \(context.workflowID)")
    }
}

let mail = StepQueue("mail", limit: 20, rate: 100, ratePerKey: 5)

struct Notify: Workflow {
    static let stepQueues = [mail]

    func run(_ text: String, _ context: Context<Self>) async throws {
        try await context.step("send", queue: mail) { print(text) }
    }
}

struct DailyReports: Workflow {
    static let schedule = WorkflowSchedule.cron("0 9 * * *", timeZone: "Europe/Berlin", overlap: .wait)

    func run(_: Void, _ context: Context<Self>) async throws {
        let jobs = try await context.step("list") { [Job(customer: "ada", shelf: "books")] }
        _ = try await context.children(Report.self, jobs) { "\(context.workflowID), \($0.customer), \($0.shelf)" }
    }
}

@main
struct ReportWorker {
    static func main() async throws {
        let worker = try WorkflowWorker(.fromEnvironment(), app: "reports") {
            Report()
            Notify()
            DailyReports()
        }
        try await worker.serveUntilTerminated()
    }
}
