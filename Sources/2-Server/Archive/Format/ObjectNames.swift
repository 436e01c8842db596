import RaftoralBase

/// The names of a group's objects. Numbers have 20 digits, so that names sort as their numbers do.
///
/// The names begin with `CLUSTER/GROUP/`. `TIME` is in Unix milliseconds, and `ID` is random.
///
/// - `log/FIRST`: a link of the chain: committed entries from index `FIRST` on, a gap, or a seal.
/// - `image/INDEX-TIME-ID/N`: part `N`, from 0, of the file of a state store: 8 MiB before compression.
/// - `image/INDEX-TIME-ID/claim`: only the word `complete` or `abandoned`, without a header.
/// - `image/INDEX-TIME-ID/healing`: empty. The cluster has reported damage before this image, or an operator has accepted it.
/// - `image/INDEX-TIME-ID/manifest`: written last: the image is complete.
/// - `floor/FIRST`: empty. The highest one is the *floor*; without any, the floor is 1.
/// - `floor/taken-CLUSTER-NODE`: empty. A standby has met its seal. It stops a leader that lost objects let write past that seal.
/// - `floor/pause-ID`: empty. A promotion asks the leader, which lists this folder after each upload, to leave the next name to it.
///
/// The folder `probe/` has the objects by which nodes test the store.
package struct ObjectNames: Sendable {
    package let logFolder: String
    package let floorFolder: String
    package let imageFolder: String
    /// All groups of the cluster share this name.
    package let cut: String

    package init(clusterID: String, group: GroupID) {
        let folder = "\(clusterID)/\(group)/"
        cut = "\(clusterID)/cut"
        (logFolder, floorFolder, imageFolder) = (folder + "log/", folder + "floor/", folder + "image/")
    }

    package func log(_ first: LogIndex) -> String { logFolder + Self.digits(first.rawValue) }
    package func floor(_ first: LogIndex) -> String { floorFolder + Self.digits(first.rawValue) }
    package func pause(_ id: UInt64) -> String { "\(floorFolder)pause-\(id)" }
    package var takenPrefix: String { "\(floorFolder)taken-" }
    package func part(_ number: UInt64, of image: ImageName) -> String { "\(imageFolder)\(image)/\(number)" }
    package func healing(of image: ImageName) -> String { "\(imageFolder)\(image)/healing" }
    package func claim(of image: ImageName) -> String { "\(imageFolder)\(image)/claim" }
    package func manifest(of image: ImageName) -> String { "\(imageFolder)\(image)/manifest" }

    /// The number in the name of a log object or a floor. Nil for any other name.
    package static func index(in name: String, under folder: String) -> LogIndex? {
        name.hasPrefix(folder) ? number(name.dropFirst(folder.count)).flatMap { $0 > 0 ? LogIndex($0) : nil } : nil
    }

    /// The image that a part, a claim or a manifest belongs to. Nil for any other name.
    package func image(in name: String) -> ImageName? {
        let numbers = name.dropFirst(imageFolder.count).prefix { $0 != "/" }.split(separator: "-").compactMap(
            Self.number)
        guard numbers.count == 3 else { return nil }
        let image = ImageName(index: LogIndex(numbers[0]), milliseconds: Int64(numbers[1]), id: numbers[2])
        return name.hasPrefix("\(imageFolder)\(image)/") ? image : nil
    }

    package static func isClusterID(_ text: some StringProtocol) -> Bool {
        (1...64).contains(text.utf8.count)
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
    }

    static func digits(_ number: UInt64) -> String {
        let text = String(number)
        return String(repeating: "0", count: 20 - text.utf8.count) + text
    }

    private static func number(_ text: Substring) -> UInt64? {
        guard text.utf8.count == 20, text.first == "0", let number = UInt64(text) else { return nil }
        return number < ObjectHeader.numberEnd ? number : nil
    }
}

package struct ImageName: Hashable, Sendable, CustomStringConvertible {
    /// The last entry that the image has applied.
    package var index: LogIndex
    /// No entry in the image is newer.
    package var milliseconds: Int64
    /// Random, because two leaders may make an image at the same index.
    package var id: UInt64

    package init(index: LogIndex, milliseconds: Int64, id: UInt64) {
        (self.index, self.milliseconds, self.id) = (index, milliseconds, id)
    }

    package var description: String {
        [index.rawValue, UInt64(clamping: milliseconds), id].map(ObjectNames.digits).joined(separator: "-")
    }
}
