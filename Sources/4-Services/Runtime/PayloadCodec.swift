import RaftoralBase
import RaftoralCoreMessages

/// Transforms the values and errors of workflows on their way to the cluster and back: encrypts or compresses them.
///
/// Give the same codec to all nodes and clients. In a node it runs on the event loop: it must not block, so load keys beforehand.
public protocol PayloadCodec: Sendable {
    /// Gets JSON. Returns it under another `encoding`, or unchanged.
    func encode(_ payload: Payload) throws -> Payload
    /// Returns the JSON again. Gets no payloads that are JSON already.
    func decode(_ payload: Payload) throws -> Payload
    /// Whether workflows take values that `encode` would have changed, but that have arrived as JSON, as from the command line.
    /// The default is false: they count as values that do not fit.
    var acceptsUnencoded: Bool { get }
}

extension PayloadCodec {
    public var acceptsUnencoded: Bool { false }

    package func stored(_ plain: Payload) throws -> Payload {
        let stored = try encode(plain)
        guard stored.encoding != Payload.jsonEncoding || stored == plain else {
            throw WorkflowFailure("it has changed the data and kept the encoding \"\(Payload.jsonEncoding)\"")
        }
        return stored
    }

    package func plain(_ stored: Payload) throws -> Payload {
        stored.encoding == Payload.jsonEncoding ? stored : try decode(stored)
    }

    /// As `plain`, but a value that should have passed the codec is marked, so that it fits no type.
    func plainOrRefused(_ stored: Payload) throws -> Payload {
        guard stored.encoding == Payload.jsonEncoding, !acceptsUnencoded, !stored.data.isEmpty, stored != .null,
            try self.stored(stored) != stored
        else { return try plain(stored) }
        return Payload(encoding: JSON.refusedEncoding, data: stored.data)
    }
}

// An error of the codec stalls the run. Another owner may have the key that this one lacks, so the code must not see the error.
extension RunExecution {
    /// Nil: the run stalls.
    func decoded(_ stored: Payload, of owner: @autoclosure () -> String) -> Payload? {
        let isTaken = calls.isReplaying || calls.nextPosition == 0 && mayHaveReceived(0)
        do { return try plain(stored, isTaken: isTaken) } catch {
            stall(Stall(cause: .codec, rest: " cannot decode \(owner()): \(describe(error))"))
            return nil
        }
    }

    /// Marks a value that should have passed the codec, so that it fits no type.
    /// - Parameter isTaken: earlier code has acted on it.
    func plain(_ stored: Payload, isTaken: Bool) throws -> Payload {
        guard let codec else { return stored }
        return try run.format.refusesUnencodedValues && !isTaken ? codec.plainOrRefused(stored) : codec.plain(stored)
    }

    /// For a text that may quote a value or an error, on its way into a log line or the reason of a stall. No codec covers those.
    func concealed(_ text: String) -> String {
        guard codec != nil, !isCheck, text != JSON.refusedEncodingText else { return text }
        return "the codec hides the details, which a replay check or a test without the codec shows"
    }

    /// Nil: the run stalls.
    func encoded(_ command: Command) -> Command? {
        guard let codec else { return command }
        do {
            switch command {
            case .checkpoint(var checkpoint):
                checkpoint.value = try checkpoint.value.map(codec.stored)
                checkpoint.failure = try stored(failure: checkpoint.failure)
                if let message = checkpoint.failedAttempt?.message {
                    checkpoint.failedAttempt?.message = try stored(failure: message)
                }
                return .checkpoint(checkpoint)
            case .delegation(var delegation):
                delegation.input = try delegation.input.map(codec.stored)
                delegation.arguments = try delegation.arguments.map(codec.stored)
                delegation.salt = try delegation.salt.map(codec.stored)
                if let memo = delegation.options?.memo { delegation.options?.memo = try memo.mapValues(codec.stored) }
                return .delegation(delegation)
            case .updateVerdict(var verdict):
                verdict.value = try verdict.value.map(codec.stored)
                verdict.failure = try stored(failure: verdict.failure)
                return .updateVerdict(verdict)
            case .end(var end):
                let input = try end.next?.input.map(codec.stored)
                end.next?.input = input
                end.result = try end.result.map(codec.stored)
                end.state = try end.state.map(codec.stored)
                end.failure = try stored(failureOfRun: end.failure)
                return .end(end)
            case .start, .timerStart, .timerFire, .signalWait, .ownerChange, .stall, .variablePut,
                .variableCompareAndSwap, .variableDelete, .settings, .execution, .emittedBatch:
                return command
            }
        } catch {
            stall(Stall(cause: .codec, rest: " cannot encode a value: \(describe(error))"))
            return nil
        }
    }
}
