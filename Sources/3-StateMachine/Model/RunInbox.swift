import RaftoralBase

/// A signal or an update.
package struct RunMessage {
    package var kind: HistoryEventKind
    package var name: String
    package var value: Payload
    /// Empty: it is a signal.
    package var updateID = ""
    /// Counts the messages of its run.
    package var arrival = 0
    /// When it entered the history. Only a node knows that of a message that no wait has taken.
    var arrivalMilliseconds: Int64 = 0

    var byteCount: Int { name.utf8.count + value.byteCount + updateID.utf8.count }
}

/// An update that waits for the verdict of a validator, outside the history.
package struct AdmittedUpdate {
    package let index: LogIndex
    package let name: String
    package let value: Payload

    package init(index: LogIndex, name: String, value: Payload) {
        self.index = index
        self.name = name
        self.value = value
    }
}

/// Signals and updates for a run, and the places of its function that wait for them.
struct RunInbox {
    /// That the function has not asked for, oldest first.
    private(set) var messages: [RunMessage] = []
    /// In the order in which they began to wait.
    private var waits: [(position: UInt32, kind: HistoryEventKind, name: String)] = []
    /// Updates that the function has and has not answered, by the place that waited for them.
    private var openUpdates: [UInt32: String] = [:]
    /// The positions of the answers, by those of their waits.
    private(set) var answers: [UInt32: UInt32] = [:]
    /// `RunMessage.arrival`, by the place that has taken the message.
    private(set) var arrivals: [UInt32: Int] = [:]
    /// `RunMessage.arrivalMilliseconds`, likewise.
    private(set) var arrivalTimes: [UInt32: Int64] = [:]
    private var arrivalCount = 0

    /// The place that gets the message. Nil: nobody waits for it, and it is kept.
    mutating func receive(_ new: RunMessage) -> UInt32? {
        arrivalCount += 1
        var message = new
        message.arrival = arrivalCount
        guard let wait = firstWait(for: message.kind, message.name) else {
            messages.append(message)
            return nil
        }
        let position = waits.remove(at: wait).position
        didTake(message, at: position)
        return position
    }

    var firstAwaitedName: String? { waits.first?.name }

    func firstWait(for kind: HistoryEventKind, _ name: String) -> Int? {
        waits.firstIndex { $0.kind == kind && $0.name.isExactly(name) }
    }

    func positions(waitingFor kind: HistoryEventKind, _ name: String) -> [UInt32] {
        waits.filter { $0.kind == kind && $0.name.isExactly(name) }.map(\.position)
    }

    /// The oldest message that the place asks for. Nil: it waits.
    mutating func take(_ kind: HistoryEventKind, _ name: String, at position: UInt32) -> Payload? {
        guard let index = messages.firstIndex(where: { $0.kind == kind && $0.name.isExactly(name) }) else {
            waits.append((position, kind, name))
            return nil
        }
        let message = messages.remove(at: index)
        didTake(message, at: position)
        return message.value
    }

    private mutating func didTake(_ message: RunMessage, at position: UInt32) {
        arrivals[position] = message.arrival
        arrivalTimes[position] = message.arrivalMilliseconds
        if message.kind == .update { openUpdates[position] = message.updateID }
    }

    mutating func endWait(at position: UInt32) { waits.removeAll { $0.position == position } }

    /// The update that the function took at the place. Nil: none, or it is answered.
    func openUpdate(at position: UInt32) -> String? { openUpdates[position] }

    mutating func didAnswer(at position: UInt32, by answer: UInt32) {
        openUpdates[position] = nil
        answers[position] = answer
    }
}

// The two ends of a mirror.
extension RunInbox {
    func messages(after arrival: Int) -> ArraySlice<RunMessage> {
        messages[messages.partitioningIndex { $0.arrival > arrival }...]
    }

    mutating func restore(_ message: RunMessage) { messages.append(message) }

    /// - Parameter arrival: of the message that the record has taken; 0: none.
    mutating func restore(_ record: HistoryEvent, arrival: Int, at milliseconds: Int64, updateID: String) {
        if record.kind == .answer, let position = record.answeredPosition {
            didAnswer(at: position, by: record.position)
        }
        guard arrival > 0 else { return }
        arrivals[record.position] = arrival
        arrivalTimes[record.position] = milliseconds
        openUpdates[record.position] = updateID.isEmpty ? nil : updateID
        let index = messages.partitioningIndex { $0.arrival >= arrival }
        if index < messages.count, messages[index].arrival == arrival { messages.remove(at: index) }
    }
}
