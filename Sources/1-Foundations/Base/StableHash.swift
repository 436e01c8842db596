/// FNV-1a with 64 bits. The same on every node and in every release.
package struct StableHash {
    package private(set) var value: UInt64

    #if WITHOUT_INJECTED_BUGS
    package static var scattersCalls: Bool {
        get { false }
        set {}
    }
    #else
    /// An injected bug: each call of an object has a hash of its own. Only a simulation sets it, which has one thread.
    nonisolated(unsafe) package static var scattersCalls = false
    #endif

    package init(seed: UInt64 = 0xCBF2_9CE4_8422_2325) { value = seed }

    /// This hash finds a workflow once there are several groups. Tokens outlive upgrades, so they have it already.
    /// - Parameter hasObjects: the namespace has them, so a call has the hash of its object.
    package static func workflow(_ workflowID: String, in namespace: String, hasObjects: Bool = true) -> UInt64 {
        var hash = StableHash()
        hash.add(namespace)
        hash.add(0)
        hash.add(hasObjects && !scattersCalls ? ObjectID.text(ofCall: workflowID) ?? workflowID : workflowID)
        return hash.mixed
    }

    package mutating func add(_ number: UInt64) { value = (value ^ number) &* 0x0000_0100_0000_01B3 }

    package mutating func add(_ text: String) {
        var text = text
        text.withUTF8 { for byte in $0 { add(UInt64(byte)) } }
    }

    /// Every bit depends on all that was added.
    package var mixed: UInt64 {
        var random = SeededRandom(seed: value)
        return random.next()
    }
}
