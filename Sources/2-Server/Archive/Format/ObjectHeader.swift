import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf

/// What an object of the archive says of itself. It is authenticated, but not encrypted. `ObjectCodec` has the layout.
package struct ObjectHeader: Equatable, Sendable {
    package enum Kind: UInt8, Sendable {
        case entries = 1
        /// The entries are lacking. `image`, or else the chain of `predecessor` or of `source`, gives the state at `last`.
        case gap
        /// The chain ends before `first`. `members` is the cluster that continues; with several groups it has only its id.
        case seal
        case imagePart
        /// The image is complete.
        case manifest
        /// Where each group of a sealed cluster continues. `members` is the successor.
        case cut
    }

    /// Indexes, times and sizes are below this, so that no sum of two overflows.
    package static let numberEnd: UInt64 = 1 << 62

    package var kind: Kind
    /// It names a log object.
    package var first: LogIndex = 1
    /// For a seal it is `first - 1`, and for a manifest the index of the image.
    package var last: LogIndex = 0
    /// The cluster's times of the first and the last entry. A gap begins at the last time before it, or at 0.
    package var firstMilliseconds: Int64 = 0
    package var lastMilliseconds: Int64 = 0
    /// `AppliedDigest` before `first` and after `last`.
    package var digestBefore: UInt64 = 0
    package var digestAfter: UInt64 = 0
    /// A program needs this level to apply the entries.
    package var protocolLevel: UInt32 = 0
    package var program = Version.text
    /// No lease of a member lasts longer. Nil: a member may serve without a lease.
    package var boundMilliseconds: UInt64?
    package var members = MembershipState()
    /// The name of the newest gap before this object; 0: there is none.
    package var previousGap: LogIndex = 0
    /// The data of all entries in the chain up to `last`.
    package var logByteCount: UInt64 = 0
    package var image: ImageName?
    /// The id of the cluster whose seal has made this one. Only the first gap of a chain has it.
    package var predecessor: String?
    /// The group whose split at `last` has made this one. Only the first gap of a chain has it.
    package var source: GroupID?
    package var branches: [Branch] = []
    /// A manifest has the size and the CRC-32C of the whole file, and the number of its parts.
    package var imageByteCount: UInt64 = 0
    package var imageChecksum: UInt32 = 0
    package var partCount: UInt64 = 0

    package init(_ kind: Kind) { self.kind = kind }

    /// The header of the next object in the chain, before it has any entries.
    package func next(_ kind: Kind) -> ObjectHeader {
        var next = self
        (next.kind, next.first, next.program) = (kind, last + 1, Version.text)
        (next.firstMilliseconds, next.digestBefore) = (lastMilliseconds, digestAfter)
        (next.previousGap, next.image, next.predecessor) = (self.kind == .gap ? first : previousGap, nil, nil)
        next.source = nil
        return next
    }

    func write(to writer: inout ByteWriter) {
        writer.append(kind.rawValue)
        let numbers: [UInt64] = [
            first.rawValue, last.rawValue, UInt64(clamping: firstMilliseconds), UInt64(clamping: lastMilliseconds),
            boundMilliseconds ?? 0, previousGap.rawValue, logByteCount, image?.id ?? 0, imageByteCount, partCount,
        ]
        for number in numbers { writer.append(varint: number) }
        writer.append(varint: UInt64(clamping: image?.milliseconds ?? 0))
        writer.append(fixed: digestBefore)
        writer.append(fixed: digestAfter)
        writer.append(fixed: protocolLevel)
        writer.append(fixed: imageChecksum)
        writer.append(text: program)
        writer.append(text: predecessor ?? "")
        writer.append(string: members.encoded())
        writer.append(varint: source?.rawValue ?? 0)
        writer.append(varint: UInt64(branches.count))
        for branch in branches {
            writer.append(varint: branch.group.rawValue)
            writer.append(varint: UInt64(clamping: branch.sinceMilliseconds))
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        guard let kind = Kind(rawValue: try reader.byte()) else { throw reader.expected("a kind of object") }
        self.kind = kind
        (first, last) = (LogIndex(try reader.number()), LogIndex(try reader.number()))
        (firstMilliseconds, lastMilliseconds) = (Int64(try reader.number()), Int64(try reader.number()))
        let bound = try reader.number(below: 1 << 40)
        boundMilliseconds = bound == 0 ? nil : bound
        (previousGap, logByteCount) = (LogIndex(try reader.number()), try reader.number())
        let imageID = try reader.number()
        (imageByteCount, partCount) = (try reader.number(), try reader.number())
        let imageMilliseconds = Int64(try reader.number())
        image = imageID == 0 ? nil : ImageName(index: last, milliseconds: imageMilliseconds, id: imageID)
        (digestBefore, digestAfter) = (try reader.fixed64(), try reader.fixed64())
        (protocolLevel, imageChecksum) = (try reader.fixed32(), try reader.fixed32())
        program = try reader.printableText()
        let former = try reader.text()
        predecessor = former.isEmpty ? nil : former
        let encoded = try reader.string()
        guard let members = try? MembershipState(decoding: encoded) else { throw reader.expected("the members") }
        self.members = members
        let sourceNumber = try reader.number(below: GroupID.spare.rawValue)
        source = sourceNumber == 0 ? nil : GroupID(sourceNumber)
        for _ in 0..<(try reader.count(minimumByteCount: 2)) {
            branches.append(Branch(group: try reader.group(), sinceMilliseconds: Int64(try reader.number())))
        }
        guard isConsistent else { throw reader.expected("a header whose fields agree") }
    }

    private var isConsistent: Bool {
        let nodes = members.removedNodeIDs + members.members.map(\.nodeID) + [members.highestNodeID]
        guard previousGap < first, predecessor.map(ObjectNames.isClusterID) ?? true,
            nodes.allSatisfy({ $0.rawValue < .max })
        else { return false }
        switch kind {
        case .entries: return first <= last
        case .gap: return first <= last && (image != nil || predecessor != nil || source != nil)
        case .seal: return first == last + 1 && ObjectNames.isClusterID(members.clusterID)
        case .cut: return ObjectNames.isClusterID(members.clusterID)
        case .imagePart: return true
        case .manifest: return image != nil && partCount <= imageByteCount
        }
    }
}

extension ByteReader {
    func expected(_ what: String) -> MalformedBytes { MalformedBytes(offset: offset, expected: what) }

    mutating func number(below end: UInt64 = ObjectHeader.numberEnd) throws(MalformedBytes) -> UInt64 {
        let number = try varint()
        guard number < end else { throw expected("a number below \(end)") }
        return number
    }

    mutating func group() throws(MalformedBytes) -> GroupID {
        let group = GroupID(try number(below: GroupID.spare.rawValue))
        guard group != .membership else { throw expected("a workflow group") }
        return group
    }

    /// Messages may show such a text as it is.
    mutating func printableText() throws(MalformedBytes) -> String {
        let text = try text()
        guard text.utf8.count <= 256, text.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) else {
            throw expected("a short text in ASCII")
        }
        return text
    }
}
