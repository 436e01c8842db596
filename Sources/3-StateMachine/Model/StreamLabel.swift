import RaftoralBase

/// The first payload of a batch of a stream. docs/internals/formats.md has the format.
package struct StreamLabel: Equatable, Sendable {
    /// Which attempt of which Swift step has emitted a batch.
    package struct Source: Equatable, Sendable {
        package var keyNumber: UInt64
        package var epoch: Epoch
        package var serial: UInt64

        package init(keyNumber: UInt64, epoch: Epoch, serial: UInt64) {
            self.keyNumber = keyNumber
            self.epoch = epoch
            self.serial = serial
        }

        fileprivate init?(_ text: String) {
            let numbers = text.split(separator: "-").compactMap { UInt64($0) }
            guard numbers.count == 3 else { return nil }
            self.init(keyNumber: numbers[0], epoch: Epoch(numbers[1]), serial: numbers[2])
        }
    }

    package var step: String
    /// With `attempt`, it orders the attempts of the step.
    package var began: Int64
    package var attempt: Int64
    package var sequence: Int64
    /// Nil: the step is one of an SDK's function.
    package var source: Source?

    package init(step: String, began: Int64, attempt: Int64, sequence: Int64, source: Source?) {
        self.step = step
        self.began = began
        self.attempt = attempt
        self.sequence = sequence
        self.source = source
    }

    /// Nil if it is none: anyone who may signal a run can send any bytes.
    package init?(json: [UInt8]) {
        let members = JSONReader(json[...])
        guard let step = members.member("step"), let began = members.integer("began"),
            let attempt = members.integer("attempt"), let sequence = members.integer("sequence")
        else { return nil }
        self.init(
            step: step, began: began, attempt: attempt, sequence: sequence,
            source: members.member("swift").flatMap(Source.init))
    }

    package var payload: Payload {
        var json = #"{"step":"#.utf8 + step.jsonString
        json += #","began":\#(began),"attempt":\#(attempt),"sequence":\#(sequence)"#.utf8
        if let source { json += #","swift":"\#(source.keyNumber)-\#(source.epoch.rawValue)-\#(source.serial)""#.utf8 }
        return Payload(encoding: SDKName.streamSignal, data: json + "}".utf8)
    }
}

extension JSONReader {
    /// As `member`, for a whole number.
    package func integer(_ wanted: String) -> Int64? {
        var reader = self
        guard (try? reader.beginObject()) != nil else { return nil }
        while let name = try? reader.nextQuotedName() {
            if name.elementsEqual(wanted.utf8) {
                return (try? reader.number()).flatMap { Int64(String(decoding: $0, as: UTF8.self)) }
            }
            guard (try? reader.skipValue()) != nil else { return nil }
        }
        return nil
    }
}

extension String {
    /// RFC 8259 7.
    package var jsonString: [UInt8] {
        let escaped = utf8.flatMap { byte -> [UInt8] in
            if byte < 0x20 { return Array("\\u00\(byte < 16 ? "0" : "")\(String(byte, radix: 16))".utf8) }
            return "\"\\".utf8.contains(byte) ? [UInt8(ascii: "\\"), byte] : [byte]
        }
        let quote = [UInt8(ascii: "\"")]
        return quote + escaped + quote
    }
}
