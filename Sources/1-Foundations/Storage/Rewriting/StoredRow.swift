import RaftoralBase

/// A row of a table in SQLite's record format (sqlite.org/fileformat2.html §2.1).
package struct StoredRow {
    /// Changes a row while its database is rewritten. No index may depend on the columns that it changes.
    package typealias Change = (inout StoredRow) throws(StorageError) -> Void

    private struct Column {
        let type: Int
        let typeRange: Range<Int>
        let value: Range<Int>
        /// Of all columns.
        let types: Range<Int>
    }

    private static let firstBlobType = 12

    package let id: Int64
    private(set) var record: [UInt8]

    init(id: Int64, record: [UInt8]) { (self.id, self.record) = (id, record) }

    /// Returns nil if the column has another type.
    package func integer(_ index: Int) -> Int64? {
        guard let column = column(index) else { return nil }
        if column.type == 8 || column.type == 9 { return Int64(column.type - 8) }
        guard (1...6).contains(column.type) else { return nil }
        let unused = 64 - 8 * column.value.count
        return Int64(record.number(at: column.value.lowerBound, byteCount: column.value.count) << unused) >> unused
    }

    /// Replaces a blob with the result of `change`, unless that is nil. A value of another type stays.
    package mutating func changeBlob(_ index: Int, _ change: ([UInt8]) throws(StorageError) -> [UInt8]?)
        throws(StorageError)
    {
        guard let column = column(index), column.type >= Self.firstBlobType, column.type % 2 == 0,
            let blob = try change(Array(record[column.value]))
        else { return }
        replace(column, with: blob, type: Self.firstBlobType + 2 * blob.count)
    }

    mutating func setPageNumber(_ number: Int, at index: Int) {
        var value: [UInt8] = []
        value.appendNumber(number)
        if let column = column(index) { replace(column, with: value, type: 4) }
    }

    private mutating func replace(_ column: Column, with value: [UInt8], type: Int) {
        let typeByteCount = column.types.count - column.typeRange.count + [UInt8].treeVarintByteCount(Int64(type))
        // The size of the header includes its own varint.
        var size = typeByteCount + 1
        while size < typeByteCount + [UInt8].treeVarintByteCount(Int64(size)) { size += 1 }
        var changed: [UInt8] = []
        changed.reserveCapacity(size + record.count - column.value.count + value.count)
        changed.appendTreeVarint(Int64(size))
        changed += record[column.types.lowerBound..<column.typeRange.lowerBound]
        changed.appendTreeVarint(Int64(type))
        changed += record[column.typeRange.upperBound..<column.value.lowerBound]
        changed += value
        changed += record[column.value.upperBound...]
        record = changed
    }

    /// Returns nil if the record is malformed or has fewer columns.
    private func column(_ index: Int) -> Column? {
        var offset = 0
        guard let size = record.treeVarint(at: &offset), size >= offset, size <= record.count else { return nil }
        let types = offset..<Int(size)
        var end = types.upperBound
        for next in 0...index {
            let start = offset
            guard let type = record.treeVarint(at: &offset), type >= 0, offset <= size else { return nil }
            let count = Self.byteCount(ofType: Int(type))
            guard count <= record.count - end else { return nil }
            if next == index {
                return Column(type: Int(type), typeRange: start..<offset, value: end..<end + count, types: types)
            }
            end += count
        }
        return nil
    }

    private static func byteCount(ofType type: Int) -> Int {
        switch type {
        case ...4: type
        case 5: 6
        case 6, 7: 8
        default: max(0, type - firstBlobType) / 2
        }
    }
}
