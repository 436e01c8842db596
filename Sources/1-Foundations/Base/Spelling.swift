extension String {
    /// The name that this one was probably meant to be. Case does not count. Of equally near ones, the first wins.
    package func closest(among names: some Sequence<String>, mistakeCountMax: Int) -> String? {
        guard utf8.count <= 64 else { return nil }
        let letters = Array(lowercased().utf8)
        var best: (name: String?, count: Int) = (nil, mistakeCountMax + 1)
        for name in names where abs(name.utf8.count - letters.count) < best.count {
            let count = mistakeCount(letters, Array(name.lowercased().utf8))
            if count < best.count { best = (name, count) }
        }
        return best.name
    }
}

/// Letters to add, drop or change, and neighbors to swap: the optimal string alignment distance.
private func mistakeCount(_ one: [UInt8], _ other: [UInt8]) -> Int {
    var row = Array(0...other.count)
    var (last, beforeLast) = (row, row)
    for (line, letter) in one.enumerated() {
        swap(&beforeLast, &last)
        swap(&last, &row)
        row[0] = line + 1
        for place in other.indices {
            var count = min(last[place] + (letter == other[place] ? 0 : 1), row[place] + 1, last[place + 1] + 1)
            if line > 0, place > 0, letter == other[place - 1], one[line - 1] == other[place] {
                count = min(count, beforeLast[place - 1] + 1)
            }
            row[place + 1] = count
        }
    }
    return row[other.count]
}
