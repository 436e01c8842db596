import RaftoralBase

/// Numbers the pages of a new database in the order in which they are appended, and gives each its checksum.
///
/// The content of roots and pointer maps depends on later pages. So `output` has zeros for them, and they appear in `latePages`.
struct PageWriter {
    /// The types of entries in a pointer map (sqlite.org/fileformat2.html §1.8).
    private enum Role: UInt8 { case root = 1, firstOverflow = 3, laterOverflow, child }

    private static let entriesPerMap = PageFormat.usableByteCount / 5

    /// The file has pointer maps, which it needs to return free pages to the file system.
    let isShrinkable: Bool
    /// The pages after the first one that are reserved for roots.
    let roots: Range<Int>
    var output: [UInt8] = []
    var latePages: [(number: Int, bytes: [UInt8])] = []
    private(set) var pageCount = 0
    private var openMaps: [Int: (bytes: [UInt8], entryCount: Int)] = [:]

    /// Returns nil if there are too many roots.
    init?(rootCount: Int, isShrinkable: Bool) {
        guard rootCount < Self.entriesPerMap else { return nil }
        let first = isShrinkable ? 3 : 2
        (self.isShrinkable, roots) = (isShrinkable, first..<first + rootCount)
        skip(to: roots.upperBound)
        for root in roots { record(root, as: .root, of: 0) }
    }

    /// Returns the number of the page.
    mutating func append(tree bytes: [UInt8]) -> Int {
        skip(to: page(after: pageCount))
        output += bytes
        sealLastPage()
        recordChildren(of: pageCount, bytes)
        return pageCount
    }

    /// Returns the number of the first page.
    mutating func append(overflow bytes: ArraySlice<UInt8>) -> Int {
        let first = page(after: pageCount)
        var previous = 0
        for start in stride(from: bytes.startIndex, to: bytes.endIndex, by: PageFormat.overflowByteCount) {
            let end = min(start + PageFormat.overflowByteCount, bytes.endIndex)
            skip(to: page(after: pageCount))
            output.appendNumber(end == bytes.endIndex ? 0 : page(after: pageCount + 1))
            output += bytes[start..<end]
            output += PageFormat.emptyPage[(4 + end - start)...]
            sealLastPage()
            if previous > 0 { record(pageCount, as: .laterOverflow, of: previous) }
            previous = pageCount
        }
        return first
    }

    /// Page 1 comes last, and completes the file.
    mutating func set(root number: Int, _ bytes: [UInt8]) {
        recordChildren(of: number, bytes)
        addLatePage(number, bytes)
        if number == 1 { for map in openMaps.keys.ordered() { close(map: map) } }
    }

    private func page(after number: Int) -> Int {
        var next = number + 1
        while next == PageFormat.lockPage || isMap(next) { next += 1 }
        return next
    }

    private mutating func skip(to number: Int) {
        while pageCount + 1 < number {
            pageCount += 1
            output += PageFormat.emptyPage
            if isMap(pageCount) { openMaps[pageCount] = (PageFormat.emptyPage, 0) }
        }
    }

    private mutating func sealLastPage() {
        pageCount += 1
        let offset = PageFormat.offset(of: pageCount)
        output.withUnsafeMutableBytes {
            StateVFSFile.seal(.init(rebasing: $0.suffix(StateVFS.pageByteCount)), at: offset)
        }
    }

    private mutating func addLatePage(_ number: Int, _ bytes: [UInt8]) {
        var sealed = bytes
        sealed.withUnsafeMutableBytes { StateVFSFile.seal($0, at: PageFormat.offset(of: number)) }
        latePages.append((number, sealed))
    }

    // MARK: - Pointer maps

    /// With this page size, no map falls on the lock page.
    private func map(of number: Int) -> Int { number - (number - 2) % (Self.entriesPerMap + 1) }

    private func isMap(_ number: Int) -> Bool { isShrinkable && map(of: number) == number }

    private mutating func recordChildren(of parent: Int, _ bytes: [UInt8]) {
        guard isShrinkable, let page = TreePage(bytes, number: parent) else { return }
        for index in 0..<page.cellCount {
            guard let cell = page.cell(index) else { continue }
            if !page.isLeaf { record(bytes.number(at: cell.start), as: .child, of: parent) }
            if cell.overflowByteCount > 0 {
                record(bytes.number(at: cell.local.upperBound), as: .firstOverflow, of: parent)
            }
        }
        if !page.isLeaf { record(bytes.number(at: page.lastChildOffset), as: .child, of: parent) }
    }

    private mutating func record(_ number: Int, as role: Role, of parent: Int) {
        let map = map(of: number)
        guard number > map, let index = openMaps.index(forKey: map) else { return }
        openMaps.values[index].bytes.setNumber(
            Int(role.rawValue) << 32 | parent, at: 5 * (number - map - 1), byteCount: 5)
        openMaps.values[index].entryCount += 1
        if openMaps.values[index].entryCount == Self.entriesPerMap { close(map: map) }
    }

    private mutating func close(map: Int) {
        if let open = openMaps.removeValue(forKey: map) { addLatePage(map, open.bytes) }
    }
}
