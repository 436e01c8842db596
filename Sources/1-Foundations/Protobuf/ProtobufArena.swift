import RaftoralBase
import RaftoralCProtobuf
import RaftoralLibC

/// Memory for the C structs of one decoding: a pointer moves through a block, and everything is given
/// back at once. Each thread keeps one arena with a warm block.
///
/// A decoding has a budget in proportion to its input, because two bytes of input can ask for a hundred bytes of
/// structs: what asks for more is refused.
@usableFromInline
struct ProtobufArena {
    /// Precedes every allocation and holds its size: tells how long a decoded string really is, which C does not.
    private static let headerByteCount = MemoryLayout<Int>.size
    /// Enough for the structs, which hold nothing wider than a pointer.
    private static let alignment = MemoryLayout<Int>.alignment
    /// The first block of memory for decoding messages.
    private static let blockByteCountMin = 16 << 10

    private var block: UnsafeMutableRawBufferPointer
    /// The free part is at the beginning of the block.
    private var freeByteCount = Self.blockByteCountMin
    /// Blocks that were too small for what came next.
    private var fullBlocks: [UnsafeMutableRawBufferPointer] = []
    /// What may still be taken.
    fileprivate var budget = 0
    private var isInUse = false
    /// Whether this is the arena that its thread keeps.
    private var isKept = false
    fileprivate(set) var isBudgetExceeded = false

    private init() {
        block = .allocate(byteCount: Self.blockByteCountMin, alignment: Self.alignment)
    }

    /// Nil when the budget does not allow it.
    @inline(__always)
    mutating func allocate(byteCount: UInt) -> UnsafeMutableRawPointer? {
        let size = (byteCount &+ UInt(Self.headerByteCount + Self.alignment - 1)) & ~UInt(Self.alignment - 1)
        // The first comparison fails if the sum has overflowed.
        guard byteCount < size, size <= UInt(bitPattern: budget) else { return refuse() }
        guard _fastPath(Int(bitPattern: size) <= freeByteCount) else { return allocateInNewBlock(byteCount: byteCount) }
        budget &-= Int(bitPattern: size)
        freeByteCount &-= Int(bitPattern: size)
        let start = block.baseAddress.unsafelyUnwrapped + freeByteCount
        start.storeBytes(of: byteCount, as: UInt.self)
        return start + Self.headerByteCount
    }

    /// How many bytes were asked for at `start`. Precondition: `start` came from `allocate` of an arena in use.
    static func byteCount(at start: UnsafeRawPointer) -> Int {
        Int(bitPattern: (start - headerByteCount).load(as: UInt.self))
    }

    private mutating func refuse() -> UnsafeMutableRawPointer? {
        isBudgetExceeded = true
        return nil
    }

    @inline(never)
    private mutating func allocateInNewBlock(byteCount: UInt) -> UnsafeMutableRawPointer? {
        fullBlocks.append(block)
        // The added part holds the header, and the fields that follow a large payload.
        freeByteCount = max((Int(byteCount) & -Self.alignment) + Self.blockByteCountMin, 2 * block.count)
        block = .allocate(byteCount: freeByteCount, alignment: Self.alignment)
        return allocate(byteCount: byteCount)
    }

    /// Takes everything back.
    @inline(__always)
    private mutating func reset() {
        if !fullBlocks.isEmpty { releaseBlocks() }
        freeByteCount = block.count
    }

    /// Keeps the last block, which is the largest, unless it is too large to be kept.
    @inline(never)
    private mutating func releaseBlocks() {
        for block in fullBlocks { block.deallocate() }
        fullBlocks.removeAll()
        if block.count > CodecLimits.keptArenaByteCountMax {
            block.deallocate()
            block = .allocate(byteCount: Self.blockByteCountMin, alignment: Self.alignment)
        }
    }

    private mutating func deallocate() {
        reset()
        block.deallocate()
    }
}

// MARK: - One arena per thread

extension ProtobufArena {
    /// Nil when the process has no key to give: then every use gets an arena of its own.
    private static let threadKey: pthread_key_t? = {
        var key = pthread_key_t()
        let status = pthread_key_create(&key) { arena in
            arena.map { destroy($0.assumingMemoryBound(to: ProtobufArena.self)) }
        }
        return status == 0 ? key : nil
    }()

    fileprivate static func taken() -> UnsafeMutablePointer<ProtobufArena> {
        if let threadKey, let kept = pthread_getspecific(threadKey) {
            let arena = kept.assumingMemoryBound(to: ProtobufArena.self)
            if !arena.pointee.isInUse {
                arena.pointee.isInUse = true
                return arena
            }
        }
        let arena = UnsafeMutablePointer<ProtobufArena>.allocate(capacity: 1)
        arena.initialize(to: ProtobufArena())
        arena.pointee.isInUse = true
        return arena
    }

    fileprivate static func release(_ arena: UnsafeMutablePointer<ProtobufArena>) {
        arena.pointee.reset()
        arena.pointee.isInUse = false
        if arena.pointee.isKept { return }
        // The thread's first arena stays; one made for a use within a use does not.
        guard let threadKey, pthread_getspecific(threadKey) == nil, pthread_setspecific(threadKey, arena) == 0 else {
            return destroy(arena)
        }
        arena.pointee.isKept = true
    }

    private static func destroy(_ arena: UnsafeMutablePointer<ProtobufArena>) {
        arena.pointee.deallocate()
        arena.deinitialize(count: 1)
        arena.deallocate()
    }
}

extension UnsafeMutablePointer<ProtobufArena> {
    /// This thread's arena, empty, until `release`.
    @usableFromInline
    static func take(budget: Int) -> Self {
        let arena = ProtobufArena.taken()
        arena.pointee.budget = budget
        arena.pointee.isBudgetExceeded = false
        return arena
    }

    /// All memory taken from it is gone afterwards.
    @usableFromInline
    func release() { ProtobufArena.release(self) }
}

extension ProtobufCAllocator {
    /// Takes from `arena` and gives nothing back.
    @usableFromInline
    init(_ arena: UnsafeMutablePointer<ProtobufArena>) {
        self.init(
            alloc: { arena, byteCount in
                arena?.assumingMemoryBound(to: ProtobufArena.self).pointee.allocate(
                    byteCount: UInt(bitPattern: byteCount))
            },
            free: { _, _ in },
            allocator_data: UnsafeMutableRawPointer(arena))
    }
}
