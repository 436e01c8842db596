import RaftoralBase

/// What a `TimerQueue` wakes: a call at its deadline, a connection for its keepalive.
protocol TimerQueueMember: AnyObject {
    /// Where the queue keeps the member; -1 outside. The queue's alone to write.
    var timerIndex: Int { get set }
    /// The time has come. The member is out of the queue already.
    func timerFired()
}

/// Many deadlines on one timer of the clock: a binary heap whose members know their places, so that a call
/// that ends in time leaves at once instead of lingering until its deadline.
final class TimerQueue {
    private struct Entry {
        var time: Nanoseconds
        /// The member's `timerIndex`. Moving a number costs no reference counting.
        var slot: Int
    }

    private let clock: any Clock
    private var heap: [Entry] = []
    /// By slot.
    private var members: [(any TimerQueueMember)?] = []
    /// By slot: where the heap has it.
    private var places: [Int] = []
    private var freeSlots: [Int] = []
    private var armedTime: Nanoseconds = .max
    private var timer: (any ScheduledTimer)?
    private var isFiring = false

    init(clock: any Clock) { self.clock = clock }

    deinit { timer?.cancel() }

    var count: Int { heap.count }

    /// Wakes `member` at `time`, instead of an earlier set time. The queue keeps it alive until then.
    func set(_ member: any TimerQueueMember, at time: Nanoseconds) {
        if member.timerIndex >= 0 {
            let index = places[member.timerIndex]
            heap[index].time = time
            siftDown(siftUp(index))
        } else {
            let slot = freeSlots.popLast() ?? addSlot()
            (member.timerIndex, members[slot]) = (slot, member)
            heap.append(Entry(time: time, slot: slot))
            siftUp(heap.count - 1)
        }
        arm()
    }

    private func addSlot() -> Int {
        members.append(nil)
        places.append(0)
        return members.count - 1
    }

    /// Harmless when `member` is not in the queue.
    func remove(_ member: any TimerQueueMember) {
        let slot = member.timerIndex
        guard slot >= 0 else { return }
        (member.timerIndex, members[slot]) = (-1, nil)
        freeSlots.append(slot)
        let (index, last) = (places[slot], heap.removeLast())
        guard index < heap.count else { return }
        heap[index] = last
        if index > 0, last.time < heap[(index - 1) / 2].time { siftUp(index) } else { siftDown(index) }
    }

    /// The clock's timer is never moved later: a wake-up too early costs less than a timer call per request.
    private func arm() {
        guard !isFiring, let first = heap.first, first.time < armedTime else { return }
        timer?.cancel()
        armedTime = first.time
        let now = clock.now
        timer = clock.schedule(after: first.time > now ? first.time - now : 0) { [weak self] in self?.fire() }
    }

    private func fire() {
        timer = nil
        armedTime = .max
        isFiring = true
        let now = clock.now
        while let first = heap.first, first.time <= now, let member = members[first.slot] {
            remove(member)
            member.timerFired()
        }
        isFiring = false
        arm()
    }

    @discardableResult
    private func siftUp(_ start: Int) -> Int {
        var index = start
        let entry = heap[index]
        while index > 0 {
            let parent = (index - 1) / 2
            guard entry.time < heap[parent].time else { break }
            put(heap[parent], at: index)
            index = parent
        }
        put(entry, at: index)
        return index
    }

    private func siftDown(_ start: Int) {
        var index = start
        let entry = heap[index]
        while true {
            var child = 2 * index + 1
            guard child < heap.count else { break }
            if child + 1 < heap.count, heap[child + 1].time < heap[child].time { child += 1 }
            guard heap[child].time < entry.time else { break }
            put(heap[child], at: index)
            index = child
        }
        put(entry, at: index)
    }

    private func put(_ entry: Entry, at index: Int) {
        heap[index] = entry
        places[entry.slot] = index
    }
}

/// A member of a `TimerQueue` that runs a closure.
final class TimerAction: TimerQueueMember {
    var timerIndex = -1
    private let action: () -> Void

    init(_ action: @escaping () -> Void) { self.action = action }

    func timerFired() { action() }
}
