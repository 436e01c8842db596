import FoundationEssentials
import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// The log keeps a failure as text, so one that has passed a codec is `Encoded failure [ENCODING:DATA]`, with both in Base64.
enum EncodedFailure {
    static let placeholder = "Encoded failure"
    private static let opening = "\(placeholder) ["

    static func text(of payload: Payload) -> String {
        "\(opening)\(Data(payload.encoding.utf8).base64EncodedString()):\(Data(payload.data).base64EncodedString())]"
    }

    /// The last one in `text`, and the words around all. The earlier ones are its causes.
    static func find(in text: String) -> (before: Substring, payload: Payload, after: Substring)? {
        let parts = text.split(separator: opening, omittingEmptySubsequences: false)
        guard parts.count > 1, let last = parts.last, let end = last.firstIndex(of: "]") else { return nil }
        let fields = last[..<end].split(separator: ":", omittingEmptySubsequences: false)
        guard fields.count == 2, let encoding = Data(base64Encoded: String(fields[0])),
            let data = Data(base64Encoded: String(fields[1]))
        else { return nil }
        let payload = Payload(encoding: String(decoding: encoding, as: UTF8.self), data: Array(data))
        return (parts[0], payload, last[end...].dropFirst())
    }
}

extension PayloadCodec {
    package func plain(failure stored: String) throws -> String {
        guard let found = EncodedFailure.find(in: stored) else { return stored }
        let text: String = try JSON.decode(String.self, try plain(found.payload))
        return "\(found.before)\(text)\(found.after)"
    }
}

extension RunExecution {
    /// The latest failed calls that the failure of a run is compared with.
    private static let comparedFailureCountMax = 100

    var encodesFailures: Bool { codec != nil && runtime.encodesFailures() }

    func stored(failure plain: String) throws -> String {
        guard let codec, encodesFailures, !plain.isEmpty else { return plain }
        // A paused step repeats the failure that its pause has stored.
        if let found = EncodedFailure.find(in: plain), EncodedFailure.text(of: found.payload) == plain { return plain }
        // The rest of the limit is for what the codec and Base64 add, and for a cause.
        let byteCountMax = runtime.limits.failureByteCountMax
        let json = try JSON.encode(String(decoding: plain.utf8.prefix(byteCountMax / 4), as: UTF8.self))
        let payload = try codec.stored(json)
        guard payload != json else { return plain }
        let text = EncodedFailure.text(of: payload)
        return text.utf8.count > byteCountMax ? EncodedFailure.placeholder : text
    }

    /// A repair finds the failed step by the failure that the run quotes, so the stored form quotes it, too.
    func stored(failureOfRun plain: String) throws -> String {
        let own = try stored(failure: plain)
        guard let codec, own != plain, own != EncodedFailure.placeholder else { return own }
        let failures = (0..<calls.nextPosition).reversed().compactMap { run.record(at: $0)?.failure }
        let cause = try failures.filter { $0.hasPrefix(EncodedFailure.placeholder) }
            .prefix(Self.comparedFailureCountMax).first { plain.contains(try codec.plain(failure: $0)) }
        guard let cause, cause.utf8.count + own.utf8.count < runtime.limits.failureByteCountMax else { return own }
        return "\(cause) \(own)"
    }

    /// False: the run stalls.
    func decode(_ record: inout HistoryEvent) -> Bool {
        guard let codec else { return true }
        let stored = record
        do {
            // Only the code itself records these kinds.
            let isTaken = calls.isReplaying || [.sideEffect, .variable, .answer].contains(stored.kind)
            record.value = try stored.value.map { try plain($0, isTaken: isTaken) }
            record.failure = try codec.plain(failure: stored.failure)
            return true
        } catch {
            let owner = "the \(stored.kind) \"\(stored.key)\" at position \(stored.position)"
            stall(Stall(cause: .codec, rest: " cannot decode \(owner): \(describe(error))"))
            return false
        }
    }
}
