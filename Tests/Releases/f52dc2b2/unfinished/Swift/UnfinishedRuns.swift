import Foundation
import Raftoral
import RaftoralWorker

struct Invoice: Codable, Sendable, Equatable {
    enum Size: Codable, Sendable, Equatable { case small, large(kilograms: Double) }

    var due = Date(timeIntervalSinceReferenceDate: 900_000_000.123_456)
    var total = Decimal(150) / 100
    var raw = Data([255, 0])
    var sizes: [Int: Size] = [1: .small, 2: .large(kilograms: 0.1)]
    var tags: Set = ["a", "b", "c"]
    var note: String?
}

struct Scene: Codable, Sendable {
    var kind: String
    var round: Int?
    var invoice: Invoice?
}

struct BankIsDown: Error {}

enum Declined: Error, Codable { case missing(cents: Int) }

let mail = StepQueue("mail", limit: 1)

/// It keeps the defaults of its release.
struct Default: Workflow {
    typealias Failure = Declined

    func run(_ scene: Scene, _ context: Context<Self>) async throws -> [String] {
        try await Scenes<Self>(context: context).play(scene)
    }
}

struct Lenient: Workflow {
    typealias Failure = Declined
    static let isStrict = false

    func run(_ scene: Scene, _ context: Context<Self>) async throws -> [String] {
        try await Scenes<Self>(context: context).play(scene)
    }
}

/// Only the worker has its code.
struct Remote: Workflow {
    typealias Failure = Declined
    static let stepQueues = [mail]

    func run(_ scene: Scene, _ context: Context<Self>) async throws -> [String] {
        try await Scenes<Self>(context: context).play(scene)
    }
}

struct Balance: Codable {
    var cents = 0
}

struct Account: DurableObject {
    enum Failure: Error, Codable { case tooMuch }

    static let initialState = Balance()
    static let add = Method<Int, Int>("add")

    func define(_ methods: inout Methods) {
        methods.on(Self.add) { cents, state, context in
            let subject = context.key
            _ = try await context.step("book") { try act(subject, "add \(cents)", $0) }
            if cents > 200 { try await context.sleep(for: .seconds(60)) }
            state.cents += cents
            if state.cents > 100 { throw Failure.tooMuch }
            return state.cents
        }
    }
}

/// The node that begins the runs has a bank that is down, or never responds.
let isBeginning = CommandLine.arguments.contains("--bootstrap")

@discardableResult
func act(_ subject: String, _ what: String, _ key: StepToken) throws -> String {
    let file = open("ledger", O_WRONLY | O_APPEND)
    defer { close(file) }
    let line = Array("\(subject) \(what) \(key)\n".utf8)
    guard write(file, line, line.count) == line.count else { throw CocoaError(.fileWriteUnknown) }
    return what
}

/// The code that all workflows share. `Child` is the type of their children.
struct Scenes<Child: Workflow>: Sendable where Child.Input == Scene, Child.Output == [String] {
    let context: WorkflowContext
    let go = Default.Signal<Bool>("go")
    var id: String { context.workflowID }

    func play(_ scene: Scene) async throws -> [String] {
        switch scene.kind {
        case "ids": try await ids()
        case "positions": try await positions()
        case "values": try await values(scene.invoice)
        case "saga", "cancelled": try await saga(failsAtOnce: false)
        case "expires": try await expires()
        case "transfer": try await transfer()
        case "queued": try await queued()
        case "compensating": try await saga(failsAtOnce: true)
        case "children": try await children()
        case "timers": try await timers()
        case "branches": try await branches()
        case "updates": try await updates()
        case "continued": try await continued(scene.round ?? 0)
        case "paused": try await paused()
        case "interrupted": try await wire(retry: .default)
        case "doubt": try await wire(retry: .none)
        default: [try await step("before"), "\(try await context.next(go))", try await step("after")]
        }
    }

    func step(_ name: String) async throws -> String {
        try await context.step(name) { try act(id, name, $0) }
    }

    func ids() async throws -> [String] {
        var done = ["\(try await context.randomNumber())", "\(try await context.now().timeIntervalSinceReferenceDate)"]
        for payee in ["ada", "bö", "cy", "dee"] {
            if payee == "cy" { _ = try await context.next(go) }
            done.append(try await context.step("pay", id: payee) { try act(id, "pay \(payee)", $0) })
            if try context.patched("mail") {
                _ = try await context.step("mail", id: payee) { try act(id, "mail \(payee)", $0) }
            }
        }
        return done
    }

    func positions() async throws -> [String] {
        var done: [String] = []
        for rate in 0..<4 {
            if rate == 2 { _ = try await context.next(go) }
            done.append(try await context.step("pay") { try act(id, "pay \(rate)", $0) })
        }
        return done
    }

    func values(_ given: Invoice?) async throws -> [String] {
        let billed = try await context.step("bill") { key in
            try act(id, "bill", key)
            return Invoice()
        }
        var failure = ""
        do {
            try await context.step("decline", retry: RetryPolicy.none.onMaxAttempts(.fail)) { key -> Void in
                try act(id, "decline", key)
                throw Declined.missing(cents: 40)
            }
        } catch Declined.missing(let cents) {
            failure = "\(cents) are missing"
        } catch let error as StepFailed {
            failure = "\(error.step) has failed"
        }
        let signal = Default.Signal<Invoice>("invoice")
        let taken = try await context.next(signal)
        _ = try await context.next(go)
        let invoices = [given, billed, taken, try await context.next(signal)]
        return invoices.map { "\($0 == Invoice())" } + [failure, try await step("end")]
    }

    func saga(failsAtOnce: Bool) async throws -> [String] {
        try await context.saga { saga in
            for item in ["tea", "cup"] {
                _ = try await saga.step("reserve", id: item, undoRetry: RetryPolicy(attemptCountMax: 2)) { key in
                    try act(id, "reserve \(item)", key)
                } undo: { reservation, key in
                    if isBeginning, item == "cup" { throw BankIsDown() }
                    try act(id, "release \(reservation.result ?? "nothing") \(reservation.key)", key)
                }
            }
            try await context.saga { inner in
                inner("erase") { try act(id, "erase", $0) }
                _ = try await step("note")
                _ = try await inner.step("charge") { key in
                    try act(id, "charge", key)
                } undo: { charge, key in
                    try act(id, "refund \(charge.key)", key)
                }
            }
            saga("apologize") { try act(id, "apologize", $0) }
            _ = try await step("promise")
            if !failsAtOnce { _ = try await context.next(go) }
            throw WorkflowFailure("not approved")
        }
    }

    func expires() async throws -> [String] {
        try await context.saga { saga in
            saga("apologize") { try act(id, "apologize", $0) }
            return [try await step("promise"), "\(try await context.next(go))"]
        }
    }

    func transfer() async throws -> [String] {
        let (source, target) = ("\(id)/ada", "\(id)/bob")
        do {
            try await context.saga { saga in
                _ = try await context.call(Account.add, key: source, -200)
                try saga.undoCall(Account.add, key: source, 200)
                _ = try await context.call(Account.add, key: target, 300)
            }
        } catch Account.Failure.tooMuch {
            _ = try await step("regret")
        }
        return [
            "\(try await context.call(Account.add, key: source, 1))",
            "\(try await context.read(Account.self, key: target).cents)",
        ]
    }

    /// One step has the slot of the queue and has emitted a value, and the other one waits for that slot.
    func queued() async throws -> [String] {
        @Sendable func send(to reader: String) async throws -> String {
            try await context.step("send", id: reader, queue: mail) { key in
                context.emit(reader)
                try act("\(id)/\(reader)", "send", key)
                if isBeginning { try await Task.sleep(for: .seconds(3_600)) }
                return reader
            }
        }
        return try await withThrowingTaskGroup(of: String.self) { group in
            for reader in ["ada", "bob"] { group.addTask { try await send(to: reader) } }
            var readers: [String] = []
            for try await reader in group { readers.append(reader) }
            return readers.sorted()
        }
    }

    func children() async throws -> [String] {
        try await context.startChild(Child.self, Scene(kind: "waits"), id: "\(id)/first")
        try await context.startChild(Child.self, Scene(kind: "waits"), id: "\(id)/last")
        try await context.send(go, true, to: "\(id)/first")
        let results = try await context.children(Child.self, [Scene(kind: "timers"), Scene(kind: "timers", round: 1)]) {
            "\(id)/\($0.round ?? 0)"
        }
        try await context.send(go, false, to: "\(id)/last")
        return results.flatMap { $0 } + [try await step("end")]
    }

    func timers() async throws -> [String] {
        let early = try await context.next(go, within: .milliseconds(10))
        _ = try await step("before")
        try await context.sleep(until: context.now().addingTimeInterval(60))
        return ["\(early == nil)", try await step("after")]
    }

    func branches() async throws -> [String] {
        try await withThrowingTaskGroup(of: String.self) { group in
            for branch in ["a", "b", "c"] {
                group.addTask {
                    _ = try await context.step("before", id: branch) { try act("\(id)/\(branch)", "before", $0) }
                    if branch == "b" { _ = try await context.next(go, within: .seconds(3_000_000_000)) }
                    if branch == "c" { try await context.sleep(for: .seconds(60)) }
                    return try await context.step("after", id: branch) {
                        try act("\(id)/\(branch)", "after \(branch)", $0)
                    }
                }
            }
            var results: [String] = []
            for try await result in group { results.append(result) }
            return results.sorted()
        }
    }

    func updates() async throws -> [String] {
        var total = 0
        for round in 0..<4 {
            try await context.answer(Default.Update<Int, Int>("donate")) { cents in
                _ = try await context.step("reserve", id: round) { try act(id, "reserve \(cents)", $0) }
                if round == 1 { _ = try await context.next(go) }
                _ = try await context.step("charge", id: round) { try act(id, "charge \(cents)", $0) }
                total += cents
                return total
            } validator: { cents in
                guard cents > 0 else { throw WorkflowFailure("\(cents) is not positive") }
            }
        }
        return ["\(total)"]
    }

    func continued(_ round: Int) async throws -> [String] {
        if round == 2 { return ["\(try await context.next(Default.Signal<Int>("earned")))"] }
        _ = try await context.step("open") { try act(id, "open \(round)", $0) }
        _ = try await context.next(Default.Signal<Bool>(round == 0 ? "next" : "go"))
        _ = try await context.step("book") { try act(id, "book \(round)", $0) }
        try await context.continueAsNew(input: Scene(kind: "continued", round: round + 1))
    }

    func paused() async throws -> [String] {
        let paid = try await context.step("pay", retry: RetryPolicy(attemptCountMax: 2)) { key in
            try act(id, "attempt \(key.attempt)", key)
            if isBeginning { throw BankIsDown() }
            return "paid"
        }
        return [paid, try await step("end")]
    }

    func wire(retry: RetryPolicy) async throws -> [String] {
        _ = try await step("before")
        let wired = try await context.step("wire", retry: retry) { key in
            try act(id, "wire", key)
            if isBeginning { try await Task.sleep(for: .seconds(3_600)) }
            return "wired"
        }
        return [wired, try await step("after")]
    }
}

/// A user's node and worker, whose unfinished runs are in swift.tar.xz. Usage: PROGRAM --address HOST:PORT [--bootstrap]
@main
struct UnfinishedRuns {
    static func main() async throws {
        guard let address = CommandLine.arguments.dropFirst(2).first.flatMap({ HostPort($0) }) else {
            return print("usage: PROGRAM --address HOST:PORT [--bootstrap]")
        }
        let configuration = NodeConfiguration(address: address, dataDirectory: "data", bootstrap: isBeginning)
        let thread = try LoopThread()
        let node = try await RunningNode.start(configuration, on: thread.loop) { workflows in
            workflows.register(Default())
            workflows.register(Lenient())
            workflows.register(Account())
        }
        var settings = WorkerConfiguration(peers: [node.address])
        // The stored lease has to lapse before the next worker gets the runs.
        settings.lease = .seconds(isBeginning ? 3 : 60)
        let worker = try WorkflowWorker(settings, app: "remote") { Remote() }
        print("The node serves at \(node.address). Press Ctrl+C to end it.")
        fflush(nil)
        try await worker.serve()
        await node.shutdown()
        await thread.end()
    }
}
