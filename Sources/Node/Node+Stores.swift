import RaftoralBase
import RaftoralSnapshots
import RaftoralStorage

extension Node {
    /// A full disk keeps the commands away as long as a store waits for space.
    func watchStores() {
        for (group, store) in stores {
            store.onSpace = { [weak self] error in
                let shortage = if case .noSpace(let error)? = error { error.shortage } else { nil as DiskShortage? }
                self?.recordSpace(for: "the state of group \(group)", shortage)
                guard let error else { return }
                self?.log(
                    .warning, "cannot bring the state store up to date",
                    ["group": "\(group)", "error": "\(error)"])
            }
        }
    }

    /// Brings the state stores up to date that are behind by more than their limits, or that hold the log up.
    func updateStores() {
        for group in groups {
            guard let store = stores[group.id], store.state == .idle else { continue }
            let isHoldingLogUp = holdsLogUp(group)
            guard group.wantsStoring || isHoldingLogUp || store.isAwaited else { continue }
            let batch = group.takeBatch()
            let index = batch.head.metadata.index
            store.write(batch) { [weak self] result in
                guard let self, phase != .stopped else { return }
                switch result {
                case .success:
                    metrics.stateBatchCount += 1
                    let keepsEntries = !isHoldingLogUp && !isDiskFull
                    let needed = catchUps.oldestIndex(of: group.id)
                    durableLog.retain(group.id, after: needed)
                    let end = group.didStore(
                        upTo: index, keepsEntries: keepsEntries, held: isHoldingLogUp ? nil : needed,
                        sealed: needed == nil ? nil : durableLog.lastSealedEntry(of: group.id))
                    if let end { durableLog.compact(group.id, upTo: end) }
                case .failure(let error):
                    stop(because: .storage(error))
                }
            }
        }
    }

    /// The log is longer than it should be for the sake of entries of this group that the store could hold.
    private func holdsLogUp(_ group: RaftGroup) -> Bool {
        durableLog.lastEntryHoldingOldestSegment(of: group.id).map { $0 <= group.appliedIndex } ?? false
    }

    /// What the group has installed becomes its state store.
    func adopt(_ incoming: IncomingState<PreparedState>, in group: RaftGroup) {
        stores[group.id]?.adopt(incoming.path, index: incoming.metadata.index) { [weak self] result in
            guard let self, phase != .stopped else { return }
            switch result {
            case .success:
                metrics.images.installed += 1
            case .failure(let error): stop(because: .storage(error))
            }
        }
    }

    /// `completion` runs when no state store is in use any more.
    func closeStores(completion: @escaping () -> Void) {
        var openCount = stores.count
        if openCount == 0 { return completion() }
        for (_, store) in stores {
            store.close {
                openCount -= 1
                if openCount == 0 { completion() }
            }
        }
    }
}
