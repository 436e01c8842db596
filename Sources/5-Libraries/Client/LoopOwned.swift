import RaftoralBase
import RaftoralReactor

/// As `LoopBound`, for what a public handle owns: the value is also released on its loop, wherever the program drops the
/// handle. Servers and channels cancel timers and close connections when they are released.
package final class LoopOwned<Value>: Sendable {
    private final class Slot { var value: Value? }

    private let slot: LoopBound<Slot>
    private let loop: EventLoop

    package init(_ value: Value, by loop: EventLoop) {
        let slot = Slot()
        slot.value = value
        self.slot = LoopBound(slot, to: loop)
        self.loop = loop
    }

    deinit {
        // A closed loop drops the action. Then nothing else uses the value, and it ends here.
        if !loop.isOnLoop { loop.submit { [slot] in slot.value.value = nil } }
    }

    /// Precondition: called on the loop.
    package var value: Value {
        guard let value = slot.value.value else { invariantBroken("the value lives as long as its owner") }
        return value
    }
}
