// The compiler copies the standard library's sort for each type and each closure, which takes 0.3 s of a release build each
// time. These functions share one copy. They are stable, too. Use `sorted` where a profile shows the sort.

extension Sequence {
    @inlinable
    package func ordered(by precedes: (Element, Element) -> Bool) -> [Element] {
        let elements = Array(self)
        guard elements.count > 1 else { return elements }
        return sortedIndices(elements.indices) { precedes(elements[$0], elements[$1]) }.map { elements[$0] }
    }

    @inlinable
    package func ordered() -> [Element] where Element: Comparable { ordered(by: <) }
}

@usableFromInline @inline(never)
func sortedIndices(_ indices: Range<Int>, by precedes: (Int, Int) -> Bool) -> [Int] { indices.sorted(by: precedes) }
