import RaftoralBase

extension EventLoop: LoadHints {
    package func willWrite(entryCount: Int) {
        if entryCount >= BusyWait.batchEntryCountMax { busyWait.suspend(at: loopClock.now) }
    }

    package func senderDidCompleteTask(heldMilliseconds: Int64, totalMilliseconds: Int64) {
        // A request that has waited for admission, or that comes from within the process, has no connection here.
        guard let pacer = readingConnection?.makePacer() else { return }
        pacer.backlog.record(
            heldMilliseconds: heldMilliseconds, totalMilliseconds: totalMilliseconds, now: loopClock.now)
        if pacer.backlog.isBehind { busyWait.suspend(at: loopClock.now) }
    }
}
