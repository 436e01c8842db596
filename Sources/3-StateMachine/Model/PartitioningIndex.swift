extension RandomAccessCollection where Index == Int {
    /// The index of the first element that `isBehind`, in a collection in which those come last.
    @inlinable package func partitioningIndex(where isBehind: (Element) -> Bool) -> Int {
        var low = startIndex
        var high = endIndex
        while low < high {
            let middle = (low + high) / 2
            if isBehind(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
