import RaftoralBase
import RaftoralCSQLite

/// What the connections of one database share, so that some can read while one writes: SQLite's index of the write-ahead log, and
/// its locks ("WAL-mode File Format", §2 and §3). It is in the memory of the process, because no other process uses the file.
final class JournalIndex: @unchecked Sendable {
    // Sendable: `lock` guards the properties, and SQLite's own protocol the content of the regions.
    private let lock = Lock()
    private var regions: [UnsafeMutableRawPointer] = []
    private var readerCounts = [Int](repeating: 0, count: Int(SQLITE_SHM_NLOCK))
    private var exclusiveSlots: UInt8 = 0
    let checksums = JournalChecksums()

    /// The locks of one connection, a bit for each slot.
    struct Held {
        fileprivate var shared: UInt8 = 0
        fileprivate var exclusive: UInt8 = 0
    }

    deinit { for region in regions { region.deallocate() } }

    /// Nil: it does not exist, and is not to be made.
    func region(_ number: Int, byteCount: Int, mayExtend: Bool) -> UnsafeMutableRawPointer? {
        lock.withLock {
            while mayExtend, regions.count <= number {
                let region = UnsafeMutableRawPointer.allocate(byteCount: byteCount, alignment: 16)
                region.initializeMemory(as: UInt8.self, repeating: 0, count: byteCount)
                regions.append(region)
            }
            return number < regions.count ? regions[number] : nil
        }
    }

    /// `xShmLock`. False: another connection is in the way.
    func change(_ held: inout Held, slots: Range<Int>, flags: Int32) -> Bool {
        let mask = slots.reduce(0 as UInt8) { $0 | 1 << $1 }
        return lock.withLock {
            if flags & SQLITE_SHM_UNLOCK != 0 {
                for slot in slots where held.shared & 1 << slot != 0 { readerCounts[slot] -= 1 }
                exclusiveSlots &= ~(held.exclusive & mask)
                held = Held(shared: held.shared & ~mask, exclusive: held.exclusive & ~mask)
                return true
            }
            guard exclusiveSlots & ~held.exclusive & mask == 0 else { return false }
            if flags & SQLITE_SHM_SHARED != 0 {
                for slot in slots where held.shared & 1 << slot == 0 { readerCounts[slot] += 1 }
                held.shared |= mask
                return true
            }
            guard slots.allSatisfy({ readerCounts[$0] == 0 }) else { return false }
            exclusiveSlots |= mask
            held.exclusive |= mask
            return true
        }
    }

    func release(_ held: inout Held) { _ = change(&held, slots: readerCounts.indices, flags: SQLITE_SHM_UNLOCK) }

    /// `xShmBarrier`: taking a mutex orders the accesses to memory.
    func synchronize() { lock.withLock {} }
}
