import RaftoralBase

/// A call with one request and one answer. Exactly one answer is sent; what comes later is ignored.
public final class UnaryCall: ServerCall {
    private enum Request {
        case incomplete
        /// In the bytes that the connection reads right now.
        case held(UnsafeRawBufferPointer)
        case assembled(ArraySlice<UInt8>)
        /// At the front of `reader`.
        case compressed
        case taken
    }

    private var request = Request.incomplete
    /// Set if the caller has not been authorized yet.
    var undecided: UndecidedCalls?
    /// The request of a read that may still have to run again.
    private var repeatable: [UInt8]?
    private var isPostponed = false
    /// The turn whose budget the answer has been counted for.
    private var answerTurn: UInt64 = 0
    /// The handler runs for the second time.
    package private(set) var isRepeated = false

    public func respond(_ bytes: [UInt8]) {
        if postpones(answerByteCount: bytes.count) { return }
        record?.didSucceed(answer: bytes)
        guard answer == .nothing, admit(messageByteCount: bytes.count), begin() else { return }
        queue(bytes)
        conclude(.ok)
    }

    public func respond(_ bytes: UnsafeRawBufferPointer) {
        guard answer == .nothing, admit(messageByteCount: bytes.count), begin() else { return }
        queue(bytes)
        conclude(.ok)
    }

    /// Precondition: `status` is not OK, because that needs an answer.
    public func fail(_ status: GRPCStatus) {
        invariant(!status.isOK, "a unary call succeeds by its answer")
        conclude(status)
    }

    /// Sends neither `responseMetadata` nor `responseTrailers`.
    package func fail(prepared: PreparedFailure) { conclude(prepared.status, prepared: prepared) }

    /// Returns true if there is no room for such an answer now. The handler then forgets the call, and gets it again later.
    package func postpones(answerByteCount byteCount: Int) -> Bool {
        guard byteCount > WireLimits.callOverheadByteCount, answer == .nothing, let message = repeatable,
            let connection,
            case .unary(let handler) = route.kind
        else { return isPostponed }
        if connection.unread.admitsRead(on: connection),
            answerTurn == context.turnNumber || context.admitsAnswer(byteCount: byteCount)
        {
            answerTurn = context.turnNumber
            return false
        }
        (isPostponed, repeatable, onCancel) = (true, nil, nil)
        context.counters.postponedReadCount += 1
        let read = Reservation(byteCount: byteCount) { [self] in
            (isPostponed, isRepeated) = (false, true)
            message.withUnsafeBytes { handler(self, $0) }
        }
        reservation = read
        connection.unread.add(read, on: connection)
        return true
    }

    package func forbidRepetition() { repeatable = nil }

    // MARK: The request

    override func receive(_ chunk: UnsafeRawBufferPointer) {
        let failure = read(chunk)
        if !isLastFrame, reservation == nil, let announced = reader.announced { awaitRoom(for: announced) }
        let hasCapacity = settle(received: chunk.count, isPaused: false)
        if let failure { return conclude(failure) }
        if !hasCapacity { failOverloaded() }
    }

    private func awaitRoom(for message: (byteCount: Int, isCompressed: Bool)) {
        guard message.byteCount > LargeMessageQueue.smallRequestByteCountMax else { return }
        isCreditWithheld = true
        // The size after decompression is known only at the message's end.
        let byteCount = min(reader.messageByteCountMax, message.byteCount * (message.isCompressed ? 4 : 1))
        reserve(byteCount) { [self] in widenWindow(by: message.byteCount) }
    }

    private func reserve(_ byteCount: Int, then proceed: @escaping () -> Void) {
        guard let connection else { return }
        let new = Reservation(byteCount: byteCount, proceed: proceed)
        reservation = new
        switch route.policy.need.role {
        // What another node forwards has had its turn there.
        case .peer: proceed()
        // A caller who is not authenticated yet must not delay those who are.
        case _ where undecided != nil: proceed()
        case .worker: context.workerRequests.add(new, of: connection)
        default: context.clientRequests.add(new, of: connection)
        }
    }

    /// Reads messages as far as `chunk` goes; returns what is wrong with them.
    private func read(_ chunk: UnsafeRawBufferPointer) -> GRPCStatus? {
        var rest = chunk
        if case .compressed = request { return chunk.isEmpty ? nil : Self.cardinality }
        repeat {
            switch reader.next(&rest) {
            case .needMore: return nil
            case .failed(let failure): return status(for: failure)
            case .inChunk(let message):
                guard case .incomplete = request else { return Self.cardinality }
                _ = withConnection { $0.hold(self) }
                request = .held(message)
            case .assembled(let message):
                guard case .incomplete = request else { return Self.cardinality }
                request = .assembled(message)
            case .compressed:
                guard case .incomplete = request, rest.isEmpty else { return Self.cardinality }
                request = .compressed
            }
        } while !rest.isEmpty
        return nil
    }

    private static let cardinality = GRPCStatus(
        .unimplemented, "the request of a unary call has more than one message")

    override func keepHeldMessage() {
        if case .held(let message) = request { request = .assembled(Array(message)[...]) }
    }

    override func receiveEnd() {
        guard answer == .nothing else { return }
        let request = request
        self.request = .taken
        switch request {
        case .compressed: inflateInTurn()
        case _ where reader.bufferedByteCount > 0:
            conclude(GRPCStatus(.internalError, "the request ends within a message"))
        case .incomplete: conclude(GRPCStatus(.unimplemented, "the request of a unary call has no message"))
        case .held(let message): handle(message)
        case .assembled(let message): handleInTurn(message)
        case .taken: break
        }
    }

    private func inflateInTurn() {
        let byteCount = reader.withCompressedMessage { SmallInflater.statedByteCount(of: $0) }
        guard byteCount > LargeMessageQueue.smallRequestByteCountMax, reservation == nil else { return inflate() }
        reserve(min(byteCount, reader.messageByteCountMax)) { [self] in inflate() }
    }

    private func handleInTurn(_ message: ArraySlice<UInt8>) {
        guard answer == .nothing else { return }
        guard reservation == nil || context.budgets.decoding.takeAnySize(message.count, turn: context.turnNumber) else {
            return context.postpone { [self] in handleInTurn(message) }
        }
        message.withUnsafeBytes { handle($0) }
    }

    override func takeInflated(_ message: [UInt8]) {
        reader.dropCompressedMessage()
        _ = settle(received: 0, isPaused: false)
        isRequestCompressed = true
        if answer == .nothing { message.withUnsafeBytes { handle($0) } }
    }

    private func handle(_ message: UnsafeRawBufferPointer) {
        guard case .unary(let handler) = route.kind else { return }
        // A handler may keep the decoded request until it answers.
        _ = withConnection { $0.charge(message.count, to: self) }
        if route.policy.isRepeatable, reservation == nil { repeatable = Array(message) }
        if let undecided { return undecided.decide(self, Array(message), handler) }
        handler(self, message)
    }

    override func refuse(_ failure: MessageReader.Failure) { conclude(status(for: failure)) }

    override func continueAfterInflation() {}
}
