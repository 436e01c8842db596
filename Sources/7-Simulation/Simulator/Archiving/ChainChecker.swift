import RaftoralArchive
import RaftoralBase

/// Sees every change of one group's folder in the bucket, and so knows the true chain: the log objects that were not below the
/// floor when they were created.
package final class ChainChecker {
    static let chainRule = "the archive is one chain that ends at its seal"
    static let acceptanceRule = "only objects of the chain are accepted"
    static let imageRule = "the archive can be restored at every moment"

    package let names: ObjectNames
    /// The chain that the first link continues after a split.
    var source: ChainChecker?
    /// The pruned links stay here.
    package private(set) var links: [ObjectHeader] = []
    package private(set) var floor: LogIndex = 1
    /// The images that have a manifest now.
    package private(set) var images: [ImageName] = []
    /// The images that have lost a part while they were above the floor.
    private var swept: Set<ImageName> = []
    private let codec = ObjectCodec(keys: .plain, location: "bucket")
    private let checker: InvariantChecker

    init(_ clusterID: String, _ group: GroupID, _ checker: InvariantChecker) {
        (names, self.checker) = (ObjectNames(clusterID: clusterID, group: group), checker)
    }

    package var lastIndex: LogIndex { links.last?.last ?? 0 }
    var seal: ObjectHeader? { links.last?.kind == .seal ? links.last : nil }
    /// Every chain begins with a gap, which does not count.
    var gapCount: Int { links.dropFirst().count { $0.kind == .gap } }

    /// Whether the index is archived, and neither in a gap nor before the oldest image that pruning keeps.
    func canRestore(_ index: LogIndex) -> Bool {
        guard let link = links.first(where: { $0.last >= index }) else { return false }
        if let first = links.first, first.source != nil, !images.contains(where: { $0.index <= index }),
            source?.canRestore(first.last) != true
        {
            return false
        }
        return (link.kind == .entries || link.last == index)
            && (floor == 1 || images.contains { floor <= $0.index && $0.index <= index })
    }

    /// A new leader writes the chain's last object again if the bucket has lost it.
    func forgetLastLink(named name: String) {
        if links.last.map({ names.log($0.first) }) == name { links.removeLast() }
    }

    func didCreate(_ name: String, _ content: [UInt8]) {
        if let image = names.image(in: name), name == names.manifest(of: image) {
            images.append(image)
            if image.index >= floor, swept.contains(image) { checker.fail(Self.imageRule, "\(name) lacks parts") }
        }
        if let raised = ObjectNames.index(in: name, under: names.floorFolder), raised > floor { raiseFloor(to: raised) }
        guard let first = ObjectNames.index(in: name, under: names.logFolder), first >= floor else { return }
        guard let link = try? codec.header(of: content, named: name), seal == nil, first == lastIndex + 1 else {
            return checker.fail(Self.chainRule, "\(name) follows \(links.last?.summary ?? "nothing")")
        }
        if let image = link.image, !images.contains(image) {
            checker.fail(Self.imageRule, "the image of \(link.summary) is not complete")
        }
        links.append(link)
    }

    private func raiseFloor(to name: LogIndex) {
        floor = name
        let last = links.last { $0.first == name }?.last ?? 0
        guard !images.contains(where: { name <= $0.index && $0.index <= last }) else { return }
        checker.fail(Self.imageRule, "the floor rises to \(name), where no log object covers an image")
    }

    func didDelete(_ name: String) {
        let image = names.image(in: name)
        if let image, image.index >= floor, !images.contains(image), name != names.claim(of: image) {
            swept.insert(image)
            return
        }
        images.removeAll { $0 == image }
        guard let index = image?.index ?? ObjectNames.index(in: name, under: names.logFolder), index >= floor else {
            return
        }
        checker.fail(Self.imageRule, "\(name) is deleted, and the floor is \(floor)")
    }

    /// A leader or an operator continues after this object.
    func didAccept(_ header: ObjectHeader, on host: String) {
        let link = links.last { $0.first == header.first }
        guard link?.summary != header.summary else { return }
        checker.fail(Self.acceptanceRule, "\(host) accepts \(header.summary) in place of \(link?.summary ?? "nothing")")
    }
}

extension ObjectHeader {
    fileprivate var summary: String { "the \(kind) \(first) to \(last) of cluster \(members.clusterID)" }
}
