/// Why a run does not advance on its owner, although it has not stalled.
package struct RunTrouble {
    /// Empty: the trouble belongs to no step.
    package var step = ""
    package var failureCount: UInt32 = 1
    package var errorType = ""
    package var message: String
    /// The attempt has timed out, and its body still runs.
    package var isOverdue = false

    /// The place of a trouble that belongs to no step.
    static let noPosition = UInt32.max
    /// The `errorType` of a run whose owner lacks its code, or cannot read its input. It proves that the owner has executed nothing.
    package static let notBegun = "not begun"
}

extension WorkflowRuntime {
    /// A failure or reason as the machine takes it: not too long, and without NUL, where texts of the log end.
    func bounded(_ whole: String) -> String {
        let text = whole.utf8.contains(0) ? whole.replacing("\0", with: " ") : whole
        if text.isEmpty { return "unknown" }
        guard text.utf8.count > limits.failureByteCountMax else { return text }
        // Cut at a character's start, which `decoding` would otherwise replace by something longer.
        var end = text.utf8.index(text.startIndex, offsetBy: limits.failureByteCountMax)
        while end > text.startIndex, end.samePosition(in: text.unicodeScalars) == nil {
            end = text.utf8.index(before: end)
        }
        return String(text[..<end])
    }
}
