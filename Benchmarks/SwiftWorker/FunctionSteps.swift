import Foundation
import RaftoralWorker

// The functions of feature_app.py and the operations of feature_load.py.

let stageCount = 5
let mapLimit = 100
let stepQueue = StepQueue("swift-steps", limit: mapLimit)

struct Line: Codable, Equatable {
    var sku: String
    var quantity: Int
    var price: String
    var note: String?
}

struct Order: Codable, Equatable {
    var id: UUID
    var placed: Date
    var address: [String: String]
    var labels: [String: String]
    var lines: [Line]
    var stage: Int
}

struct Job: Codable {
    var operation: String
    var function: String
    var size: Int
    var callers: Int
    var seconds: Double
    var warmup: Double
    var lines: [Line]?
    var text: String?
}

/// What steps and callers share.
actor Memory {
    static let shared = Memory()
    private(set) var job: Job?
    private var numbers: [String: Set<Int>] = [:]
    private var callCount = 0

    func begin(_ job: Job) {
        self.job = job
        numbers = [:]
        callCount = 0
    }

    /// Returns whether the number is new.
    @discardableResult
    func note(_ number: Int, for name: String) -> Bool { numbers[name, default: []].insert(number).inserted }

    func count(for name: String) -> Int { numbers[name]?.count ?? 0 }

    func nextCall() -> Int {
        defer { callCount += 1 }
        return callCount
    }
}

func countInOrder(_ numbers: [Int]) -> Int { zip(numbers, 1...).count { $0 == $1 } }

/// The functions that take a size and return a number.
struct Counted: Workflow {
    struct Work: Codable {
        var function: String
        var size: Int
    }

    static let number = Signal<Int>("number")
    static let add = Update<Int, Int>("add")
    static let total = Query<Int>("total")
    static let stepQueues = [stepQueue]

    func run(_ work: Work, _ context: Context<Self>) async throws -> Int {
        let steps = 0..<work.size
        let id = context.workflowID
        var total = 0
        switch work.function {
        case "sequence":
            for step in steps { total = try await context.step("increment", id: step) { [total] in total + 1 } }
        case "models":
            let lines = try await context.step("load") { await Memory.shared.job?.lines ?? [] }
            return lines.reduce(0) { $0 + $1.quantity }
        case "text": return try await context.step("load") { await Memory.shared.job?.text ?? "" }.utf16.count
        case "parallel": return try await fanOut(steps, queue: nil, context)
        case "queued": return try await fanOut(steps, queue: stepQueue, context)
        case "saga": return try await undo(steps, context)
        case "timers":
            for _ in steps { try await context.sleep(for: .milliseconds(1)) }
            return work.size
        case "children": for step in steps { total = try await context.child(Item.self, total, id: "\(id)-\(step)") }
        case "mapped":
            return countInOrder(try await context.children(Item.self, Array(steps), limit: mapLimit) { "\(id)-\($0)" })
        case "signals": for step in steps where try await context.next(Self.number) == step + 1 { total += 1 }
        case "tally":
            for _ in steps {
                try await context.answer(Self.add) { amount in
                    total += amount
                    return total
                }
            }
        case "waiting":
            try await context.publish(Self.total, work.size)
            return try await context.next(Self.number)
        case "speak": try await context.step("emit") { for step in steps { context.emit("token \(step)") } }
        default: throw WorkflowFailure("there is no function \(work.function)")
        }
        return total
    }

    private func fanOut(_ steps: Range<Int>, queue: StepQueue?, _ context: Context<Self>) async throws -> Int {
        try await withThrowingTaskGroup(of: Bool.self) { group in
            for step in steps {
                group.addTask { try await context.step("increment", id: step, queue: queue) { step + 1 } == step + 1 }
            }
            return try await group.reduce(0) { $0 + ($1 ? 1 : 0) }
        }
    }

    private func undo(_ steps: Range<Int>, _ context: Context<Self>) async throws -> Int {
        let id = context.workflowID
        do {
            return try await context.saga { saga in
                for step in steps {
                    _ = try await saga.step("increment", id: step) { _ in
                        step + 1
                    } undo: { _, _ in
                        await Memory.shared.note(step, for: id)
                    }
                }
                throw WorkflowFailure("declined")
            }
        } catch is WorkflowFailure {
            return try await context.step("count") { await Memory.shared.count(for: id) }
        }
    }
}

struct Item: Workflow {
    func run(_ number: Int, _ context: Context<Self>) async throws -> Int {
        try await context.step("increment") { number + 1 }
    }
}

struct Limited: Workflow {
    static let runLimit = WorkflowLimit(20)

    func run(_ size: Int, _ context: Context<Self>) async throws -> Int { try await context.step("return") { size } }
}

struct ProcessOrder: Workflow {
    func run(_ order: Order, _ context: Context<Self>) async throws -> Order {
        var order = order
        for stage in 0..<stageCount {
            order = try await context.step("advance", id: stage) { [order] in
                var advanced = order
                advanced.stage += 1
                return advanced
            }
        }
        return order
    }
}

struct Echo: Workflow {
    func run(_ text: String, _ context: Context<Self>) async throws -> String { text }
}

struct SwiftCounter: DurableObject {
    struct State: Codable {
        var count = 0
    }

    static let initialState = State()
    static let add = Method<Int, Int>("add")

    func define(_ methods: inout Methods) {
        methods.on(Self.add) { amount, state, _ in
            state.count += amount
            return state.count
        }
    }
}

/// A line of the input, and the operation that it asks for.
struct Caller {
    typealias Operation = @Sendable () async throws -> Void

    private struct Input<Value: Decodable>: Decodable { var input: Value }
    private struct Expected<Value: Decodable>: Decodable { var expected: Value }

    let client: WorkflowWorker
    let line: String

    func decode<Value: Decodable>(_ type: Value.Type = Value.self) throws -> Value {
        let decoder = JSONDecoder()
        decoder.dateDecodingStrategy = .iso8601
        return try decoder.decode(type, from: Data(line.utf8))
    }

    private func check<Value: Equatable>(_ found: Value, _ expected: Value) throws {
        if found != expected { throw WorkflowFailure("the result is \("\(found)".prefix(300))") }
    }

    private func run<W: Workflow>(_ workflow: W.Type) throws -> Operation
    where W.Input: Decodable, W.Output: Decodable & Equatable {
        let input = try decode(Input<W.Input>.self).input
        let expected = try decode(Expected<W.Output>.self).expected
        return { try check(try await client.start(W.self, input, id: "\(UUID())").result(), expected) }
    }

    private func start(_ job: Job) async throws -> StartedWorkflow<Counted> {
        try await client.start(Counted.self, .init(function: job.function, size: job.size), id: "\(UUID())")
    }

    func prepare(_ job: Job) async throws -> Operation {
        let prefix = "\(UUID())"
        switch (job.operation, job.function) {
        case ("run", "process"): return try run(ProcessOrder.self)
        case ("run", "echo"): return try run(Echo.self)
        case ("run", "limited"): return try run(Limited.self)
        case ("run", _):
            let expected = try decode(Expected<Int>.self).expected
            return { try check(try await start(job).result(), expected) }
        case ("start", _):
            return { _ = try await client.start("unserved", on: "unserved", 1, returning: Int.self, id: "\(UUID())") }
        case ("signal", _):
            return {
                let run = try await start(job)
                for number in 1...job.size { try await run.send(Counted.number, number) }
                try check(try await run.result(), job.size)
            }
        case ("update", _):
            return {
                let run = try await start(job)
                for number in 1...job.size { try check(try await run.update(Counted.add, 1), number) }
                try check(try await run.result(), job.size)
            }
        case ("query", _):
            let run = try await start(job)
            while try await run.query(Counted.total) == nil {}
            return { try check(try await run.query(Counted.total), job.size) }
        case ("stream", _):
            return {
                var tokens: [String] = []
                for try await chunk in try await start(job).stream(of: String.self) {
                    if case .value(let token) = chunk.content { tokens.append(token) }
                }
                try check(tokens, (0..<job.size).map { "token \($0)" })
            }
        case ("result", _):
            let id = try await start(job).workflowID
            return { try check(try await client.workflow(Counted.self, id: id).result(), job.size) }
        case ("page", _):
            let listing = client.workflows(of: Item.self)
            for number in try await listing.page(size: job.size).runs.count..<job.size {
                _ = try await client.start(Item.self, number, id: "\(UUID())").result()
            }
            return { try check(try await listing.page(size: job.size).runs.count, job.size) }
        case ("call", _):
            return {
                let key = "\(prefix)-\(await Memory.shared.nextCall() % job.size)"
                let count = try await client.call(SwiftCounter.add, key: key, 1)
                try check(await Memory.shared.note(count, for: key), true)
            }
        case ("read", _):
            _ = try await client.call(SwiftCounter.add, key: prefix, 1)
            return { try check(try await client.read(SwiftCounter.self, key: prefix).count, 1) }
        default: throw WorkflowFailure("there is no operation \(job.operation)")
        }
    }
}

/// Callers and worker in one process. features/systems.py describes the arguments, the input and the output.
@main
struct FunctionSteps {
    static func main() async throws {
        guard let address = CommandLine.arguments.dropFirst(2).first.flatMap({ HostPort($0) }) else {
            throw WorkflowFailure("the arguments are MODE ADDRESS QUEUE")
        }
        try await withWorker(
            WorkerConfiguration(peers: [address]),
            workflows: Counted(), Item(), Limited(), ProcessOrder(), Echo(), SwiftCounter(), app: "features"
        ) { worker in
            say("ready")
            while let line = readLine() {
                let caller = Caller(client: worker, line: line)
                let job = try caller.decode(Job.self)
                await Memory.shared.begin(job)
                let operation = try await caller.prepare(job)
                if job.warmup > 0 { _ = try await load(operation, job.callers, for: .seconds(job.warmup)) }
                say("begin")
                _ = readLine()
                let times = try await load(operation, job.callers, for: .seconds(job.seconds)).sorted()
                let count = times.count
                say("end \(count) \(times[count / 2]) \(times[count * 99 / 100]) \(times[count - 1])")
            }
        }
    }

    private static func say(_ line: String) {
        print(line)
        fflush(nil)
    }

    /// Returns the milliseconds of each operation.
    private static func load(_ operation: @escaping Caller.Operation, _ callerCount: Int, for duration: Duration)
        async throws -> [Double]
    {
        let end = ContinuousClock.now + duration
        return try await withThrowingTaskGroup(of: [Double].self) { group in
            for _ in 0..<callerCount {
                group.addTask {
                    var times: [Double] = []
                    repeat {
                        times.append(try await ContinuousClock().measure { try await operation() } / .milliseconds(1))
                    } while ContinuousClock.now < end
                    return times
                }
            }
            return try await group.reduce(into: []) { $0 += $1 }
        }
    }
}
