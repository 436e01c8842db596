// Arithmetic that is defined for all inputs. `apply` uses it for numbers from requests, files and entries, whatever has validated
// them: a trap there would return at every restart. Each result equals that of the plain operation wherever that one does not trap.
extension FixedWidthInteger {
    /// Rounds toward zero, and stops at the ends of the range. NaN is 0.
    @inlinable package init(saturating value: Double) {
        self = value.isNaN ? 0 : value >= Double(Self.max) ? .max : value <= Double(Self.min) ? .min : Self(value)
    }

    @inlinable package func saturatingSum(_ other: Self) -> Self {
        let (sum, overflows) = addingReportingOverflow(other)
        return overflows ? (other < 0 ? .min : .max) : sum
    }

    @inlinable package func saturatingProduct(_ other: Self) -> Self {
        let (product, overflows) = multipliedReportingOverflow(by: other)
        return overflows ? ((self < 0) == (other < 0) ? .max : .min) : product
    }
}
