import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages

// A run recognizes the retries of requests that earlier runs of its workflow have taken. Its history lacks them, so a move carries them
// beside it.
extension RecentRequests {
    /// The request ids of signals to earlier runs that an exported run takes along. The oldest is dropped first.
    static let movedSignalIDByteCountMax = 1 << 20
    /// No server makes a longer run id.
    private static let runIDByteCountMax = 64

    /// Nil if the history says everything.
    /// - Parameter runID: finds the id of an earlier run, or nil.
    package init?<Failure>(of run: Execution, runID: (LogIndex) throws(Failure) -> String?) throws(Failure) {
        self.init(
            signalIDs: Self.newest(run.state.signalRequestIDs.prefix(Int(run.state.inheritedSignalCount))),
            updates: run.updates.all.compactMap(run.updates.remembered).map {
                RecentUpdate(fingerprint: $0.fingerprint, askedMilliseconds: $0.askedMilliseconds)
            }, heldMilliseconds: run.state.hold?.heldMilliseconds ?? 0)
        for earlier in run.state.earlierUpdates {
            earlierUpdates.append(
                RecentUpdate(
                    fingerprint: earlier.fingerprint, askedMilliseconds: earlier.askedMilliseconds,
                    runUUID: earlier.runID.isEmpty ? try runID(earlier.run) ?? "" : earlier.runID))
        }
        if signalIDs.isEmpty, updates.isEmpty, earlierUpdates.isEmpty { return nil }
    }

    /// Each id counts with the bytes that frame it.
    fileprivate static func newest(_ signalIDs: ArraySlice<String>) -> [String] {
        var room = movedSignalIDByteCountMax
        let fitting = signalIDs.reversed().prefix { id in
            room -= id.utf8.count + 4
            return room >= 0
        }
        return fitting.reversed()
    }

    /// An update that was recent when the source's hold began is recent at its arrival. The source's clock may be ahead.
    fileprivate func arriving(_ update: RecentUpdate, at now: Int64) -> EarlierUpdate {
        var earlier = EarlierUpdate(
            fingerprint: update.fingerprint, askedMilliseconds: max(0, update.askedMilliseconds),
            runID: update.runUUID.utf8.count <= Self.runIDByteCountMax ? update.runUUID : "")
        let wasRecent = heldMilliseconds > 0 && earlier.isRecent(at: heldMilliseconds)
        earlier.askedMilliseconds = wasRecent ? now : min(now, earlier.askedMilliseconds)
        return earlier
    }
}

extension ExecutionState {
    /// Precondition: the state is derived from a history, so it has inherited nothing.
    mutating func restore(_ recent: RecentRequests, at now: Int64) {
        let inherited = RecentRequests.newest(recent.signalIDs[...])
        if signalMilliseconds.count == signalRequestIDs.count {
            // They came before the run began, so this time forgets none too early.
            let latest = min(startedMilliseconds, signalMilliseconds.first ?? .max)
            signalMilliseconds.insert(contentsOf: repeatElement(latest, count: inherited.count), at: 0)
        }
        signalRequestIDs.insert(contentsOf: inherited, at: 0)
        inheritedSignalCount = Int64(inherited.count)
        earlierUpdates = recent.earlierUpdates.suffix(UpdatePart.earlierUpdateCountMax).map {
            recent.arriving($0, at: now)
        }
        let times = Dictionary(
            recent.updates.map { ($0.fingerprint, recent.arriving($0, at: now).askedMilliseconds) },
            uniquingKeysWith: max)
        for index in updates.indices {
            updates[index].askedMilliseconds = times[UpdatePart.fingerprint(of: updates[index].updateID)] ?? 0
        }
    }
}
