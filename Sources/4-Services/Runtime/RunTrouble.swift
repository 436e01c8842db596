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
