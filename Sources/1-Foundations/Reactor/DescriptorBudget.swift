import RaftoralBase
import RaftoralLibC

/// How many descriptors this process may have, and how they are shared out.
package enum DescriptorBudget {
    /// Raises the limit for this process as far as the system allows and `wanted` asks for, and returns it. Programs with
    /// `select` break beyond 1024: only a program that has none calls this.
    @discardableResult
    package static func raise(to wanted: Int) -> Int {
        var limit = current
        let soft = min(limit.rlim_max, max(limit.rlim_cur, rlim_t(max(0, wanted))))
        if soft > limit.rlim_cur {
            limit.rlim_cur = soft
            setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        }
        return count
    }

    /// That this process may have.
    package static var count: Int { Int(clamping: current.rlim_cur) }

    /// That accepted connections may have: the system gives the lowest free number, so that one at this bound means that so
    /// many are taken.
    static func countForConnections(reserved: Int) -> Int { count - min(max(0, reserved), count / 4) }

    /// Connections that a server may keep, so that there is room for others to come and to be refused.
    package static func connectionCountMax(_ limits: ReactorLimits) -> Int {
        max(1, count - 2 * (count - countForConnections(reserved: limits.reservedDescriptorCount)))
    }

    private static var current: rlimit {
        var limit = rlimit()
        // It fails for none of its arguments here.
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        return limit
    }
}
