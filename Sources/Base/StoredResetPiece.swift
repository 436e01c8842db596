/// A part of the histories that a reset needs, as the machine and its state store keep it until the reset comes.
public struct StoredResetPiece: Equatable, Sendable {
    /// Of the log entry that brought it.
    public let index: LogIndex
    public let timeMilliseconds: Int64
    /// Of the run that the reset will begin.
    public let runID: String
    public let content: [UInt8]

    public init(index: LogIndex, timeMilliseconds: Int64, runID: String, content: [UInt8]) {
        self.index = index
        self.timeMilliseconds = timeMilliseconds
        self.runID = runID
        self.content = content
    }
}
