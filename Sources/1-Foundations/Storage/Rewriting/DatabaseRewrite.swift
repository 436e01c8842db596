import RaftoralBase

/// Turns a database into one with changed rows, in one pass and in the order of the new file (decision 44).
///
/// A table with changes gets a new b-tree with the same row ids. All other trees are copied page by page, children first, with
/// new page numbers. Free pages are left out. A copy of this value continues from the same place, with the same output.
///
/// Unpacking a backup by SQL would need its whole space on the node, which a nearly full disk lacks, and would write
/// every byte twice. Only the first pages, the roots, depend on the rest, so `raftoral backup` writes them last.
struct DatabaseRewrite {
    private struct Tree {
        let oldRoot: Int
        let newRoot: Int
        let change: StoredRow.Change?
    }

    private struct Visit {
        let number: Int
        var page: TreePage
        var nextCell = 0
        /// Where the page has the number of the child that is being visited.
        var childOffset = 0
    }

    /// SQLite treats a deeper b-tree as damaged.
    private static let treeDepthMax = 20
    private static let rootColumn = 3

    var writer: PageWriter
    private let reader: PageReader
    private let header: [UInt8]
    private var trees: ArraySlice<Tree> = []
    private var visits: [Visit] = []
    private var builder = TableBuilder()
    private var readPageCount = 0

    /// - Parameters:
    ///   - database: has no journal, and does not change any more.
    ///   - changes: by the name of the table.
    init(of database: StateDatabase, changes: [String: StoredRow.Change], isShrinkable: Bool) throws(StorageError) {
        reader = try PageReader(database.path, disk: database.vfs.disk)
        header = Array(try reader.page(1)[..<PageFormat.fileHeaderByteCount])
        let objects = try database.all(
            "SELECT rowid, name, rootpage FROM sqlite_schema WHERE rootpage > 0 ORDER BY rowid"
        ) {
            (id: $0.integer(0), name: $0.text(1), root: Int($0.integer(2)))
        }
        guard let writer = PageWriter(rootCount: objects.count, isShrinkable: isShrinkable) else {
            throw reader.damage("it has more tables than a state store")
        }
        self.writer = writer
        var roots: [Int64: Int] = [:]
        for (object, root) in zip(objects, writer.roots) {
            trees.append(Tree(oldRoot: object.root, newRoot: root, change: changes[object.name]))
            roots[object.id] = root
        }
        let renumber: StoredRow.Change = { [roots] row in
            if let root = roots[row.id] { row.setPageNumber(root, at: Self.rootColumn) }
        }
        trees.append(Tree(oldRoot: 1, newRoot: 1, change: renumber))
    }

    var isComplete: Bool { trees.isEmpty }
    var writtenByteCount: UInt64 { PageFormat.offset(of: writer.pageCount + 1) }
    var readByteCount: UInt64 { PageFormat.offset(of: (isComplete ? reader.pageCount : readPageCount) + 1) }

    /// Continues until the new file has `byteCount` bytes, or is complete. It may write one row more.
    mutating func advance(to byteCount: UInt64) throws(StorageError) {
        while writtenByteCount < byteCount, let tree = trees.first {
            let top = visits.count - 1
            if top < 0 {
                try enter(tree.oldRoot, of: tree)
            } else if visits[top].nextCell == visits[top].page.cellCount + (visits[top].page.isLeaf ? 0 : 1) {
                leave(tree)
            } else if !visits[top].page.isLeaf {
                let isLast = visits[top].nextCell == visits[top].page.cellCount
                let offset = isLast ? visits[top].page.lastChildOffset : try copyCell(top).start
                if isLast { visits[top].nextCell += 1 }
                visits[top].childOffset = offset
                try enter(visits[top].page.bytes.number(at: offset), of: tree)
            } else if let change = tree.change {
                let cell = try takeCell(top)
                var row = StoredRow(id: cell.rowID, record: try payload(of: cell, top))
                try change(&row)
                builder.append(row, to: &writer)
            } else {
                while visits[top].nextCell < visits[top].page.cellCount, try copyCell(top).overflowByteCount == 0 {}
            }
        }
    }

    /// Writes the whole new file, durably.
    mutating func write(to path: String, disk: any Disk, progress: (_ readByteCount: UInt64) -> Void = { _ in })
        throws(StorageError)
    {
        let file = try IncomingFile(path, disk: disk)
        do throws(StorageError) {
            while !isComplete {
                try advance(to: writtenByteCount + StatePages.pieceByteCount)
                try file.append(writer.output)
                for page in writer.latePages { try file.overwrite(page.bytes, at: PageFormat.offset(of: page.number)) }
                writer.output.removeAll(keepingCapacity: true)
                writer.latePages = []
                progress(readByteCount)
            }
            try file.finish()
        } catch {
            file.abandon()
            throw error
        }
    }

    /// A page that no tree refers to may have rows that the new file lacks. Precondition: the old file has no pointer maps.
    func refuseUnusedPages() throws(StorageError) {
        let unused =
            header.number(at: PageFormat.Header.freePageCount) + (reader.pageCount >= PageFormat.lockPage ? 1 : 0)
        guard readPageCount + unused == header.number(at: PageFormat.Header.pageCount) else {
            throw reader.damage("some of its pages belong to no table")
        }
    }

    private mutating func enter(_ number: Int, of tree: Tree) throws(StorageError) {
        try count(pages: 1)
        let bytes = Array(try reader.page(number).assumingMemoryBound(to: UInt8.self))
        guard let page = TreePage(bytes, number: number), visits.count < Self.treeDepthMax,
            page.isTable || tree.change == nil
        else { throw reader.damage(at: number, "this page does not belong to its table or index") }
        visits.append(Visit(number: number, page: page))
    }

    private mutating func leave(_ tree: Tree) {
        var bytes = visits.removeLast().page.bytes
        if let offset = visits.last?.childOffset {
            if tree.change == nil {
                visits[visits.count - 1].page.bytes.setNumber(writer.append(tree: bytes), at: offset)
            }
            return
        }
        if tree.change != nil { bytes = builder.finish(headerAt: tree.newRoot == 1 ? header.count : 0, &writer) }
        if tree.newRoot == 1 { bytes.replaceSubrange(header.indices, with: newHeader) }
        writer.set(root: tree.newRoot, bytes)
        (trees, builder) = (trees.dropFirst(), TableBuilder())
    }

    private var newHeader: [UInt8] {
        var bytes = header
        bytes.setNumber(writer.pageCount, at: PageFormat.Header.pageCount)
        bytes.setNumber(header.number(at: PageFormat.Header.changeCounter), at: PageFormat.Header.validFor)
        bytes.setNumber(0, at: PageFormat.Header.firstFreePage)
        bytes.setNumber(0, at: PageFormat.Header.freePageCount)
        bytes.setNumber(writer.isShrinkable ? writer.roots.upperBound - 1 : 0, at: PageFormat.Header.largestRoot)
        bytes.setNumber(writer.isShrinkable ? 1 : 0, at: PageFormat.Header.isIncremental)
        return bytes
    }

    private mutating func takeCell(_ top: Int) throws(StorageError) -> TreePage.Cell {
        guard let cell = visits[top].page.cell(visits[top].nextCell) else {
            throw reader.damage(at: visits[top].number, "a row does not fit its page")
        }
        visits[top].nextCell += 1
        return cell
    }

    /// The cell stays in its page, and gets new overflow pages.
    private mutating func copyCell(_ top: Int) throws(StorageError) -> TreePage.Cell {
        let cell = try takeCell(top)
        if cell.overflowByteCount > 0 {
            let overflow = try payload(of: cell, top)[cell.local.count...]
            visits[top].page.bytes.setNumber(writer.append(overflow: overflow), at: cell.local.upperBound)
        }
        return cell
    }

    private mutating func payload(of cell: TreePage.Cell, _ top: Int) throws(StorageError) -> [UInt8] {
        var payload = Array(visits[top].page.bytes[cell.local])
        guard cell.overflowByteCount > 0 else { return payload }
        try count(pages: (cell.overflowByteCount - 1) / PageFormat.overflowByteCount + 1)
        payload.reserveCapacity(payload.count + cell.overflowByteCount)
        let first = visits[top].page.bytes.number(at: cell.local.upperBound)
        try reader.appendOverflow(from: first, byteCount: cell.overflowByteCount, to: &payload)
        return payload
    }

    /// This ends the rewrite of a forged file whose pages form a cycle.
    private mutating func count(pages: Int) throws(StorageError) {
        readPageCount += pages
        guard readPageCount <= reader.pageCount else { throw reader.damage("some of its pages are used twice") }
    }
}
