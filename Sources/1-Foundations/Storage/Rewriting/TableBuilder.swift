import RaftoralBase

/// Builds the b-tree of a table from rows in ascending order. It keeps one unfinished page for each level.
struct TableBuilder {
    private typealias Child = (page: Int, lastRowID: Int64)

    /// The cells of one page, in their order.
    private struct Cells {
        var bytes: [UInt8] = []
        var starts: [Int] = []
        /// Nil in a leaf.
        var lastChild: Int?

        private var headerByteCount: Int { lastChild == nil ? 8 : 12 }
        var freeByteCount: Int { PageFormat.usableByteCount - headerByteCount - 2 * starts.count - bytes.count }

        /// Without children it is an empty leaf.
        init(_ children: ArraySlice<Child> = []) {
            lastChild = children.last?.page
            for child in children.dropLast() {
                starts.append(bytes.count)
                bytes.appendNumber(child.page)
                bytes.appendTreeVarint(child.lastRowID)
            }
        }

        func page(headerAt start: Int = 0) -> [UInt8] {
            let content = PageFormat.usableByteCount - bytes.count
            var page = PageFormat.emptyPage
            page.withUnsafeMutableBytes { page in
                bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: page[content...]).copyMemory(from: $0) }
            }
            page[start] = (lastChild == nil ? TreePage.Kind.tableLeaf : .tableInterior).rawValue
            page.setNumber(starts.count, at: start + 3, byteCount: 2)
            page.setNumber(content, at: start + 5, byteCount: 2)
            if let lastChild { page.setNumber(lastChild, at: start + 8) }
            for index in starts.indices {
                page.setNumber(content + starts[index], at: start + headerByteCount + 2 * index, byteCount: 2)
            }
            return page
        }
    }

    /// A child takes up to 15 bytes, so an interior page has room for this many and one more.
    private static let fanOut = 256

    private var leaf = Cells()
    private var lastRowID: Int64 = 0
    private var levels: [[Child]] = []

    mutating func append(_ row: StoredRow, to writer: inout PageWriter) {
        let count = row.record.count
        let local = PageFormat.localByteCount(of: count, isTable: true)
        let prefix = [UInt8].treeVarintByteCount(Int64(count)) + [UInt8].treeVarintByteCount(row.id)
        if 2 + prefix + local + (local < count ? 4 : 0) > leaf.freeByteCount { endLeaf(&writer) }
        leaf.starts.append(leaf.bytes.count)
        leaf.bytes.appendTreeVarint(Int64(count))
        leaf.bytes.appendTreeVarint(row.id)
        leaf.bytes += row.record[..<local]
        if local < count { leaf.bytes.appendNumber(writer.append(overflow: row.record[local...])) }
        lastRowID = row.id
    }

    /// Returns the root page.
    mutating func finish(headerAt start: Int, _ writer: inout PageWriter) -> [UInt8] {
        if !levels.isEmpty { endLeaf(&writer) }
        var level = 0
        while level + 1 < levels.count {
            endInterior(level, childCount: levels[level].count, &writer)
            level += 1
        }
        let root = levels.last.map { Cells($0[...]) } ?? leaf
        if root.freeByteCount >= start { return root.page(headerAt: start) }
        // Page 1 also has the header of the file. For that reason it is the only page that may have a single child.
        return Cells([(writer.append(tree: root.page()), lastRowID)]).page(headerAt: start)
    }

    private mutating func endLeaf(_ writer: inout PageWriter) {
        add((writer.append(tree: leaf.page()), lastRowID), to: 0, &writer)
        leaf.bytes.removeAll(keepingCapacity: true)
        leaf.starts.removeAll(keepingCapacity: true)
    }

    private mutating func add(_ child: Child, to level: Int, _ writer: inout PageWriter) {
        if level == levels.count { levels.append([]) }
        levels[level].append(child)
        // Two children stay, because the last page of the level needs at least two.
        if levels[level].count == Self.fanOut + 2 { endInterior(level, childCount: Self.fanOut, &writer) }
    }

    private mutating func endInterior(_ level: Int, childCount: Int, _ writer: inout PageWriter) {
        let children = levels[level][..<childCount]
        levels[level].removeFirst(childCount)
        add((writer.append(tree: Cells(children).page()), children[childCount - 1].lastRowID), to: level + 1, &writer)
    }
}
