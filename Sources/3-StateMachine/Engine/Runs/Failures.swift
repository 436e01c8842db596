import RaftoralProtobuf
import RaftoralTemporalMessages

extension Temporal.Failure {
    /// The failure that an activity keeps between two attempts.
    static let keptByteCountMax = 4 << 10
    /// Levels of causes in the failure that an activity keeps between two attempts.
    private static let keptDepthMax = 20
    private static let tooLargeMessage = "Failure exceeds size limit."

    /// Also reads a failure whose texts contain U+0000, which Swift's messages cannot carry: it becomes U+FFFD.
    package init?(reading bytes: [UInt8]) {
        let withoutNUL = {
            Self.replacingNUL(
                in: bytes[...], texts: [FailureField.message, FailureField.source, FailureField.stackTrace],
                nested: [FailureField.applicationFailureInfo: [ApplicationFailureField.type]])
        }
        guard let failure = (try? Self(decoding: bytes)) ?? (try? Self(decoding: withoutNUL())) else { return nil }
        self = failure
    }

    private static func replacingNUL(
        in bytes: ArraySlice<UInt8>, texts: Set<UInt64>, nested: [UInt64: Set<UInt64>] = [:]
    ) -> [UInt8] {
        var (fields, output) = (ProtobufFields(bytes), [UInt8]())
        while let (field, value) = try? fields.next() {
            switch value {
            case .number(let number): if number != 0 { output.appendField(field, varint: number) }
            case .bytes(let text) where texts.contains(field):
                output.appendField(
                    field,
                    Array(text.split(separator: 0, omittingEmptySubsequences: false).joined(separator: "\u{FFFD}".utf8))
                )
            case .bytes(let content):
                output.appendField(field, nested[field].map { replacingNUL(in: content, texts: $0)[...] } ?? content)
            }
        }
        return output
    }

    /// Unlike `ofServer`, this failure names the server as its source, and allows a retry.
    package static func ofRefusedTask(_ message: String) -> Self {
        Self(message: message, source: "Server", failureInfo: .serverFailureInfo(.init()))
    }

    package static let ofWorkflowTimeout = Self(
        message: "workflow timeout", source: "Server",
        failureInfo: .timeoutFailureInfo(.init(timeoutType: .startToClose)))

    /// No retry could end otherwise.
    package static func ofServer(_ message: String) -> Self {
        Self(message: message, failureInfo: .serverFailureInfo(.init(nonRetryable: true)))
    }

    /// The failure itself if it is small, and else one that says so and has its beginning as the cause.
    /// - Parameter isLast: operators and the code will decide by its type, so its beginning stands for it.
    static func kept(_ bytes: [UInt8], isLast: Bool = false) -> [UInt8] {
        guard bytes.count > keptByteCountMax else { return bytes }
        if isLast, case .applicationFailureInfo? = Self(reading: bytes)?.failureInfo {
            return cut(bytes, to: keptByteCountMax, depth: keptDepthMax)
        }
        return tooLarge(bytes, isRetryable: true).encoded()
    }

    public static func tooLarge(_ bytes: [UInt8], isRetryable: Bool) -> Self {
        Self(
            message: tooLargeMessage, source: "Server",
            cause: cut(bytes, to: keptByteCountMax - 128, depth: keptDepthMax),
            failureInfo: .serverFailureInfo(.init(nonRetryable: !isRetryable)))
    }

    /// What the worker has reported: the beginning of it, if it was too large.
    var reported: Self {
        guard case .serverFailureInfo? = failureInfo, message == Self.tooLargeMessage, !cause.isEmpty else {
            return self
        }
        return Self(reading: cause) ?? self
    }

    /// Without details, and with as much of its type, its texts and its causes as fits.
    private static func cut(_ bytes: [UInt8], to byteCount: Int, depth: Int) -> [UInt8] {
        // Tags and lengths take less than this.
        var left = byteCount - 32
        guard left > 0, depth > 0, !bytes.isEmpty, let whole = Self(reading: bytes) else { return [] }
        func take(_ text: String) -> String {
            var end = text.utf8.index(text.startIndex, offsetBy: min(left, text.utf8.count))
            while end.samePosition(in: text.unicodeScalars) == nil { end = text.utf8.index(before: end) }
            let part = String(text.unicodeScalars[..<end])
            left -= part.utf8.count
            return part
        }
        var short = Self()
        switch whole.failureInfo {
        case .applicationFailureInfo(let info):
            short.failureInfo = .applicationFailureInfo(.init(type: take(info.type), nonRetryable: info.nonRetryable))
        case .serverFailureInfo: short.failureInfo = whole.failureInfo
        default: break
        }
        short.source = take(whole.source)
        short.message = take(whole.message)
        short.stackTrace = take(whole.stackTrace)
        short.cause = cut(whole.cause, to: left, depth: depth - 1)
        return short.encoded()
    }
}
