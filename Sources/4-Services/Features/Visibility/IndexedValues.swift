import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralTemporalMessages

/// The rows by which the index finds the value of a search attribute.
enum IndexedValues {
    /// Stored: the numbers must not change.
    enum Form: Int64, Sendable {
        case string, number, bool
        /// Microseconds since 1970, beside each string that is a time.
        case time
        /// Beside a string of the type Text.
        case word
        /// Beside the id of a failure group.
        case failureMessage
        /// Beside that id, until a final failure has its verdict. The value is empty.
        case unjudged
    }

    /// The names whose former value is gone.
    static func forEachChanged(
        of before: Temporal.SearchAttributes?, in after: Temporal.SearchAttributes?,
        _ body: (_ name: String) throws(StorageError) -> Void
    ) throws(StorageError) {
        for (name, _) in difference(before, after) { try body(name) }
    }

    /// The rows of the values that are new.
    static func forEachNew(
        in after: Temporal.SearchAttributes?, since before: Temporal.SearchAttributes?,
        _ body: (_ name: String, Form, StateValue) throws(StorageError) -> Void
    ) throws(StorageError) {
        for (name, payload) in difference(after, before) {
            for (form, value) in values(of: payload) { try body(name, form, value) }
        }
    }

    /// The attributes that `others` lack, or have with another value, by name.
    private static func difference(_ attributes: Temporal.SearchAttributes?, _ others: Temporal.SearchAttributes?)
        -> [(key: String, value: Temporal.Payload)]
    {
        let (fields, others) = (attributes?.indexedFields ?? [:], others?.indexedFields ?? [:])
        return fields.filter { others[$0.key]?.data != $0.value.data || others[$0.key]?.metadata != $0.value.metadata }
            .ordered { $0.key < $1.key }
    }

    static func values(of payload: Temporal.Payload) -> [(Form, StateValue)] {
        (SearchAttributeValue(payload.data)?.scalars ?? []).flatMap { scalar -> [(Form, StateValue)] in
            switch scalar {
            case .bool(let value): return [(.bool, .integer(value ? 1 : 0))]
            case .integer(let number): return [(.number, .integer(number))]
            case .fraction(let number): return [(.number, .real(number))]
            case .text(let escaped):
                let text = SearchAttributeValue.unescaped(escaped)
                var values: [(Form, StateValue)] = [(.string, .text(text))]
                if let time = SearchAttributeValue.microseconds(escaped) { values.append((.time, .integer(time))) }
                if payload.statedType == .text { values += words(of: text).map { (.word, $0) } }
                return values
            }
        }
    }

    static func words(of text: String) -> [StateValue] {
        text.lowercased().split { !$0.isLetter && !$0.isNumber }.map { .text(String($0)) }
    }
}
