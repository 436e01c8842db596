import Foundation
import Raftoral

/// Makes the mistake that its input names, until the file `fixed` exists.
struct Mistake: Workflow {
    private static func depth(_ level: Int) -> Int { level < 0 ? 0 : Int("\(depth(level + 1))") ?? 0 }

    func run(_ kind: String, _ context: Context<Self>) async throws -> Int {
        let empty = Array(kind.utf8.dropFirst(100))
        let isFixed = FileManager.default.fileExists(atPath: "fixed")
        switch kind {
        case "trap" where !isFixed: return Int(empty[0])
        case "recursion" where !isFixed: return Self.depth(empty.count)
        case "step": return try await context.step("index") { isFixed ? 0 : Int(empty[0]) }
        case "detached":
            return try await context.step("index") { await Task.detached { isFixed ? 0 : Int(empty[0]) }.value }
        case "block" where !isFixed: return Int(sleep(600))
        default: return 0
        }
    }
}

/// Its single attempt ends when the file `answer` exists.
struct Wire: Workflow {
    let world: World

    func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int {
        try await context.step("wire", retry: .none) { key in
            try world.act("wire", context.workflowID, key)
            for _ in 0..<6_000 where !FileManager.default.fileExists(atPath: "answer") { usleep(50_000) }
            return 1
        }
    }
}

/// Loops over a dictionary, which has another order in each process.
struct Wages: Workflow {
    let world: World

    func run(_ wages: [String: Int], _ context: Context<Self>) async throws -> Int {
        context.allowNewOrder()
        for payee in wages.keys {
            try await context.step("pay", id: payee) { key in
                try world.act("pay", "\(context.workflowID)/\(payee)", key)
                usleep(100_000)
            }
        }
        return wages.count
    }
}
