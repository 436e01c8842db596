import RaftoralBase

/// Decides which long read runs next. Tenants take turns, and those without a running read go first.
///
/// A read cannot be interrupted for another one. So there is one spare slot, which only a tenant without a running read gets.
package struct ScanLine<Scan> {
    private let countMax: Int
    private var waiting: [UInt32?: Deque<Scan>] = [:]
    /// The keys of `waiting`, in the order of their turns.
    private var turns: Deque<UInt32?> = []
    /// The tenant of each running read.
    private var running: [UInt32?] = []

    /// - Parameter countMax: the slots that one tenant may have.
    package init(countMax: Int) { self.countMax = countMax }

    package mutating func add(_ scan: Scan, of tenant: UInt32?) {
        if waiting[tenant] == nil { turns.append(tenant) }
        waiting[tenant, default: []].append(scan)
    }

    /// The returned read has a slot until `end`.
    package mutating func next() -> Scan? {
        guard !turns.isEmpty, running.count <= countMax else { return nil }
        let idle = turns.firstIndex { !running.contains($0) }
        guard idle != nil || running.count < countMax else { return nil }
        let tenant = turns.remove(at: idle ?? 0)
        let scan = waiting[tenant]?.popFirst()
        if waiting[tenant]?.isEmpty == true { waiting[tenant] = nil } else { turns.append(tenant) }
        running.append(tenant)
        return scan
    }

    package mutating func end(of tenant: UInt32?) {
        if let place = running.firstIndex(of: tenant) { running.remove(at: place) }
    }
}
