import RaftoralBase

extension WorkflowContext {
    /// Adds a value to the stream of the step whose body calls it. Clients read that while the step runs, and afterwards.
    ///
    /// ```swift
    /// try await context.step("write") {
    ///     var text = ""
    ///     for try await token in model.generate(question) {
    ///         context.emit(token)
    ///         text += token
    ///     }
    ///     return text
    /// }
    /// ```
    ///
    /// It neither waits nor fails. Whatever the stream cannot take truncates it, with a line in the log: a value that cannot be
    /// encoded, or has more than 256 KiB of JSON. Outside of a step's body, the call does nothing but log that.
    public func emit(_ value: some Encodable) {
        guard let scope = StepScope.current, let stream = scope.attempt.stream else {
            return log(.warning, "a call of emit did nothing, because it is not in the body of a step", [:])
        }
        guard stream.add(Result { try JSON.encode(value, datesAsText: true).data }) else { return }
        scope.run.scheduler.loop.start { [run = scope.run] in run.execution?.sender(of: stream)?.advance() }
    }
}

/// What one attempt of a step has emitted, until the loop takes it. Used on any thread.
final class StepStream: @unchecked Sendable {
    // Unchecked, because `lock` guards the variables.

    /// One batch of a Swift step's stream, and so one emitted value.
    static let emittedByteCountMax = 256 << 10
    /// The values of a Swift step's attempt that wait to be sent. Beyond that, its stream is truncated.
    static let unsentByteCountMax = 16 << 20
    /// One for all, because each attempt has a stream, and few emit.
    private static let lock = Lock()

    let claim: Claim
    let attempt: UInt32
    private var unsent: Deque<[UInt8]> = []
    private var byteCount = 0
    private var isUsed = false
    private var isClosed = false
    private var truncation: String?

    init(of claim: Claim, attempt: UInt32) {
        self.claim = claim
        self.attempt = attempt
    }

    var status: (byteCount: Int, isClosed: Bool, truncation: String?) {
        Self.lock.withLock { (byteCount, isClosed, truncation) }
    }

    /// Returns whether the loop has to hear of it.
    func add(_ json: Result<[UInt8], any Error>) -> Bool {
        Self.lock.withLock {
            guard !isClosed, truncation == nil else { return false }
            isUsed = true
            guard case .success(let value) = json else {
                truncation = "an emitted value cannot be encoded as JSON"
                return true
            }
            if value.count > Self.emittedByteCountMax {
                truncation = tooLarge("emitted value", value.count, Self.emittedByteCountMax) + ": emit it in parts"
                return true
            }
            if byteCount + value.count >= Self.unsentByteCountMax {
                truncation = "more than \(Self.unsentByteCountMax) bytes have waited to be sent"
                return true
            }
            unsent.append(value)
            defer { byteCount += value.count + 1 }
            return byteCount == 0
                || byteCount < Self.emittedByteCountMax && byteCount + value.count >= Self.emittedByteCountMax
        }
    }

    /// The oldest values, as a JSON array. Precondition: there is one.
    func takeBatch() -> Payload {
        Self.lock.withLock {
            var json: [UInt8] = []
            while let value = unsent.first, json.count + value.count <= Self.emittedByteCountMax {
                json.append(UInt8(ascii: json.isEmpty ? "[" : ","))
                json += value
                byteCount -= value.count + 1
                unsent.removeFirst()
            }
            return Payload(data: json + [UInt8(ascii: "]")])
        }
    }

    /// Drops what is not sent, and all later values.
    func truncate(because reason: String) {
        Self.lock.withLock {
            truncation = truncation ?? reason
            unsent = []
            byteCount = 0
        }
    }

    /// A body that outlasts its attempt emits in vain. Returns whether it has emitted anything so far.
    func close() -> Bool {
        Self.lock.withLock {
            isClosed = true
            return isUsed
        }
    }
}
