import RaftoralBase
import RaftoralReactor

extension WireLimits {
    /// With no more connections than this process has descriptors for.
    package func fittingDescriptors(_ reactor: ReactorLimits = ReactorLimits()) -> WireLimits {
        var limits = self
        limits.connectionCountMax = min(connectionCountMax, DescriptorBudget.connectionCountMax(reactor))
        return limits
    }
}
