import RaftoralArchive
import RaftoralBase
import RaftoralRaft
import RaftoralStorage

/// The objects of an archive, and their names.
enum FuzzArchive {
    private static let object = LogObject(
        ObjectHeader(.entries), entries: [Entry(term: 2, index: 1, data: [1, 2, 3]), Entry(term: 3, index: 2)])
    private static let samples = [try? ArchiveKeys(lines: [String(repeating: "7", count: 64)]), .plain].map { keys in
        guard let codec = keys.map({ ObjectCodec(keys: $0, location: "") }),
            let bytes = try? codec.encode(object.header, object.body, as: "a")
        else { preconditionFailure("the sample can be encoded") }
        return (codec: codec, bytes: Array(bytes.dropLast(4)))
    }

    /// The first three bytes choose a sample and a range of it, which the rest replaces. The checksum is put right, because the
    /// fuzzer would never guess it.
    static func read(_ input: UnsafeRawBufferPointer) {
        let names = ObjectNames(clusterID: "c", group: 1)
        _ = names.image(in: names.imageFolder + String(decoding: input, as: UTF8.self))
        _ = ObjectNames.index(in: String(decoding: input, as: UTF8.self), under: "")
        _ = try? LogObject(object.header, body: Array(input))
        _ = try? Cut(ObjectHeader(.cut), body: Array(input))
        guard input.count >= 3 else { return }
        let (codec, sample) = samples[Int(input[0] & 1)]
        var bytes = Array(sample.prefix(Int(input[1])))
        bytes += input.dropFirst(3)
        bytes += sample.dropFirst(Int(input[1]) + Int(input[2]))
        let isForged = input[0] & 1 == 0 && bytes != sample
        withUnsafeBytes(of: StateFiles.checksumOf(bytes).littleEndian) { bytes += $0 }
        guard let (header, body) = try? codec.decode(bytes, named: "a") else { return }
        precondition(!isForged, "an encrypted object cannot be changed")
        _ = (try? LogObject(header, body: body), header.next(.seal))
        precondition(
            (try? codec.header(of: codec.encode(header, [], as: "a"), named: "a")) == header,
            "a header keeps its fields")
    }
}
