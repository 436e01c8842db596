import RaftoralClientCommands

/// The result of `raftoral config check`.
struct ConfigFindings: Encodable {
    enum Scope: String, Encodable {
        case node
        /// Only files were named, so no flag is missing.
        case files
    }

    var scope = Scope.node
    /// The files that the check has tried to read.
    var files: [String] = []
    private(set) var isValid = true
    private var mistakes: [String] = []
    private var warnings: [String] = []

    /// The node would not start, or other nodes would refuse it. Several flags may name one file, so a repetition is dropped.
    mutating func addMistake(_ text: String) {
        isValid = false
        if !mistakes.contains(text) { mistakes.append(text) }
    }

    mutating func warn(_ text: String) { if !warnings.contains(text) { warnings.append(text) } }

    mutating func attempt(_ body: () throws -> Void) {
        do { try body() } catch { addMistake("\(error)") }
    }

    func show() {
        for text in mistakes { Console.show("✗ \(text)") }
        for text in warnings { Console.show("! \(text)") }
        let subjects = ((scope == .node ? ["the node's settings"] : []) + files).joined(separator: ", ")
        let count = counted(mistakes.count, "mistake")
        Console.show(isValid ? "✓ No mistake in \(subjects)." : "\(count).")
    }
}
