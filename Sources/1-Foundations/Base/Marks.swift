/// Marks a rare branch. The simulator reports the marks that no seed has reached: docs/internals/simulator.md.
///
/// A release build has no code for it. The name is a literal on the same line, and occurs once.
@inlinable @inline(__always)
package func reached(_ name: StaticString) {
    #if DEBUG
    markObserver?(name)
    #endif
}

/// Only the simulator's program sets it, before it starts anything, and that program has one thread.
@usableFromInline nonisolated(unsafe) package var markObserver: ((StaticString) -> Void)?
