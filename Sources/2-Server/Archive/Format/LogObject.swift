import RaftoralBase
import RaftoralCluster
import RaftoralRaft

/// One link of the chain: entries, a gap or a seal.
package struct LogObject: Sendable {
    package var header: ObjectHeader
    /// From `header.first` to `header.last`. A gap and a seal have none.
    package private(set) var entries: [Entry] = []

    /// Completes a header that `ObjectHeader.next` has made with the index, times and digest of the entries.
    package init(_ header: ObjectHeader, entries: [Entry] = []) {
        var header = header
        var firstMilliseconds: Int64?
        for entry in entries {
            invariant(entry.index == header.last + 1, "the archive gets entries in order, each once")
            (header.last, header.digestAfter) = (entry.index, AppliedDigest.extend(header.digestAfter, with: entry))
            header.logByteCount += UInt64(entry.data.count)
            guard entry.kind == .normal, let time = ProposalEnvelope.milliseconds(of: entry.data) else { continue }
            (firstMilliseconds, header.lastMilliseconds) = (
                firstMilliseconds ?? time, max(header.lastMilliseconds, time)
            )
        }
        header.firstMilliseconds = firstMilliseconds ?? header.firstMilliseconds
        (self.header, self.entries) = (header, entries)
    }

    package var body: [UInt8] {
        var writer = ByteWriter(capacity: entries.reduce(0) { $0 + $1.data.count + 8 })
        for entry in entries {
            writer.append(varint: entry.term.rawValue)
            writer.append(entry.kind.rawValue)
            writer.append(string: entry.data)
        }
        return writer.bytes
    }

    /// The entries in one object of the archive.
    package static let logObjectEntryCountMax = 1 << 18

    /// Checks that the entries lead from the header's first digest to its second.
    package init(_ header: ObjectHeader, body: [UInt8]) throws(MalformedBytes) {
        self.header = header
        var reader = ByteReader(body)
        var digest = header.digestBefore
        if header.kind == .entries {
            guard header.last - header.first < Self.logObjectEntryCountMax else {
                throw reader.expected("fewer entries")
            }
            for index in header.first.rawValue...header.last.rawValue {
                let term = Term(try reader.number())
                guard let kind = EntryKind(rawValue: try reader.byte()) else {
                    throw reader.expected("a kind of entry")
                }
                let entry = Entry(term: term, index: LogIndex(index), kind: kind, data: try reader.string())
                digest = AppliedDigest.extend(digest, with: entry)
                entries.append(entry)
            }
        }
        try reader.end()
        guard header.kind == .gap || digest == header.digestAfter else { throw reader.expected("the header's digest") }
    }
}
