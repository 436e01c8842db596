/// Tells the event loop when latency matters less than processor time. Hints change only the timing, as a network may, so a
/// simulation needs none. Confined to the loop.
package protocol LoadHints: AnyObject {
    /// The log begins a write of so many entries.
    func willWrite(entryCount: Int)

    /// The request that is being read completes a task which should take next to no time.
    /// - Parameters:
    ///   - heldMilliseconds: since the sender got the task.
    ///   - totalMilliseconds: since the task was scheduled.
    func senderDidCompleteTask(heldMilliseconds: Int64, totalMilliseconds: Int64)
}
