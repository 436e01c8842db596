import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// The lists of keywords that follow from the state of a run. Nearly every run has some, and filters need them rarely. So they have
/// no rows, and a filter reads the state of each run that its other terms leave.
enum ShownAttributes {
    static let names = ["BuildIds", "TemporalPauseInfo"]

    /// No UTF-8 has this byte.
    private static let separator: UInt8 = 0xFF

    /// About the row `r` of `run_states`. Precondition: the test is for any value, or for one of some texts.
    static func sql(_ name: String, _ test: Test) -> SQL {
        var values: [UInt8] = []
        if case .oneOf(let wanted) = test {
            for case .text(let text) in wanted { values += [separator] + Array(text.utf8) }
        }
        return "shows(r.run, \(.text(name)), \(.bytes(values)))"
    }

    static func holds(in database: StateDatabase, _ index: LogIndex, _ name: String, _ values: [UInt8])
        throws(StorageError) -> Bool
    {
        guard case .success(let run)? = try RunReader(database, group: .firstWorkflows).runWithoutEvents(index),
            let list = run.shownSearchAttributes?.indexedFields[name]
        else { return false }
        let wanted = values.split(separator: separator, omittingEmptySubsequences: false).dropFirst()
        return IndexedValues.values(of: list).contains { _, value in
            guard case .text(let text) = value else { return false }
            return values.isEmpty || wanted.contains { $0.elementsEqual(text.utf8) }
        }
    }
}
