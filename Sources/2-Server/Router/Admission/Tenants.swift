import RaftoralBase
import RaftoralTelemetry
import RaftoralTransport

/// The namespaces that this node has had calls for, with their quotas of calls a second. Confined to the loop.
package final class Tenants {
    /// The quota of a namespace. It is 0 for one without a quota, and nil for one that does not exist.
    package var callsPerSecond: (_ namespace: String) -> Int? = { _ in 0 }
    /// The part of that quota which this node's group has.
    package var fraction: (_ namespace: String) -> Double = { _ in 1 }

    private let clock: any Clock
    private let labelCountMax: Int
    private var byName: [UTF8Key: Tenant]
    /// A run of calls for one namespace needs no hashing.
    private var recent = Tenant(defaultNamespace, TenantCounts())
    private let unlabeled = TenantCounts()
    private var pruneCount = 64

    init(clock: any Clock, labelCountMax: Int) {
        (self.clock, self.labelCountMax) = (clock, labelCountMax)
        byName = [UTF8Key(defaultNamespace): recent]
    }

    /// Precondition: the namespace exists, so that callers cannot grow the table.
    @inline(__always)
    subscript(name: String) -> Tenant {
        if !name.isExactly(recent.name) { recent = byName[UTF8Key(name)] ?? add(name) }
        return recent
    }

    private func add(_ name: String) -> Tenant {
        if byName.count >= pruneCount {
            byName = byName.filter { callsPerSecond($0.key.text) != nil }
            pruneCount = 2 * byName.count + 64
        }
        let tenant = Tenant(name, byName.count < labelCountMax ? TenantCounts() : unlabeled)
        byName[UTF8Key(name)] = tenant
        return tenant
    }

    /// Counts the call for its namespace's quota. Returns false after it has refused the call.
    package func charge(_ call: any ServiceCall, to name: String) -> Bool {
        guard let quota = callsPerSecond(name) else { return true }
        let tenant = self[name]
        tenant.counts.callCount += 1
        guard quota > 0, !tenant.spend(callsPerSecond: Double(quota) * fraction(name), now: clock.now) else {
            return true
        }
        tenant.counts.overQuotaCount += 1
        let reason =
            "namespace \(name) exceeds its quota of \(quota) calls a second: try again later, or have an admin raise the quota"
        call.fail(GRPCStatus(.resourceExhausted, reason), details: .rateLimited)
        return false
    }

    func collect(into exposition: inout Exposition) {
        for name in byName.keys.ordered() where callsPerSecond(name.text) != nil {
            if let counts = byName[name]?.counts, counts !== unlabeled { counts.collect(name.text, into: &exposition) }
        }
        if byName.values.contains(where: { $0.counts === unlabeled }) { unlabeled.collect("", into: &exposition) }
    }
}
