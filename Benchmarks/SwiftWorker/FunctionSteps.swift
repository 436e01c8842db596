import Foundation
import RaftoralWorker

/// The shapes of function_steps.py.
enum Shape: String, Codable {
    case sequence, signals, parallel
}

struct Work: Codable {
    var shape: Shape
    var stepCount: Int
}

/// Returns the number of its steps, if all have had the right result.
struct Steps: Workflow {
    static let note = Signal<Int>("note")

    func run(_ work: Work, _ context: Context<Self>) async throws -> Int {
        if work.shape == .parallel { return try await parallel(work.stepCount, context) }
        var number = 0
        for step in 0..<work.stepCount { number = try await context.step("next", id: step) { [number] in number + 1 } }
        guard work.shape == .signals else { return number }
        for note in 0..<work.stepCount where try await context.next(Self.note) != note { return -1 }
        return number
    }

    private func parallel(_ count: Int, _ context: Context<Self>) async throws -> Int {
        try await withThrowingTaskGroup(of: Bool.self) { group in
            for step in 0..<count {
                group.addTask { try await context.step("next", id: step) { step + 1 } == step + 1 }
            }
            return try await group.reduce(0) { $0 + ($1 ? 1 : 0) }
        }
    }
}

/// Client and worker in one process. resident_workers.py describes the input and the output.
@main
struct FunctionSteps {
    static func main() async throws {
        while let job = readLine() {
            let words = job.split(separator: " ").map(String.init)
            let numbers = words.compactMap(Double.init)
            guard numbers.count == 4, let address = HostPort(words[0]), let shape = words.last.flatMap(Shape.init)
            else {
                throw WorkflowFailure("'\(job)' is not ADDRESS STEPS AT_ONCE SECONDS WARM_UP SHAPE")
            }
            let (work, atOnce) = (Work(shape: shape, stepCount: Int(numbers[0])), Int(numbers[1]))
            try await withWorker(WorkerConfiguration(peers: [address]), workflows: Steps()) { worker in
                _ = try await load(worker, work, atOnce, for: .seconds(numbers[3]))
                say("begin")
                _ = readLine()
                let times = try await load(worker, work, atOnce, for: .seconds(numbers[2])).sorted()
                let count = times.count
                say("end \(count) \(times[count / 2]) \(times[count * 99 / 100]) \(times[count - 1])")
                _ = readLine()
            }
            say("idle")
        }
    }

    private static func say(_ line: String) {
        print(line)
        fflush(nil)
    }

    /// Returns the milliseconds of each run.
    private static func load(_ client: some WorkflowClient, _ work: Work, _ atOnce: Int, for duration: Duration)
        async throws -> [Double]
    {
        let end = ContinuousClock.now + duration
        return try await withThrowingTaskGroup(of: [Double].self) { group in
            for _ in 0..<atOnce {
                group.addTask {
                    var times: [Double] = []
                    repeat {
                        times.append(
                            try await ContinuousClock().measure { try await execute(work, client) } / .milliseconds(1))
                    } while ContinuousClock.now < end
                    return times
                }
            }
            return try await group.reduce(into: []) { $0 += $1 }
        }
    }

    private static func execute(_ work: Work, _ client: some WorkflowClient) async throws {
        let run = try await client.start(Steps.self, work, id: "count-\(UUID())")
        if work.shape == .signals { for note in 0..<work.stepCount { try await run.send(Steps.note, note) } }
        let result = try await run.result()
        guard result == work.stepCount else { throw WorkflowFailure("the result is \(result), not \(work.stepCount)") }
    }
}
