import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// A filter whose names and values have been checked. Values have the units of the tables.
typealias Condition = Logic<Term>

/// What a value must be.
enum Test: Sendable {
    struct Bound: Sendable {
        let value: StateValue
        var isIncluded = true
    }

    case isSet
    case oneOf([StateValue])
    /// At least one bound is there.
    case range(Bound?, Bound?)
    case prefix(String)
}

/// One comparison. As in SQL, neither it nor its negation holds for a run that lacks the value.
struct Term: Sendable {
    enum Subject: Sendable {
        case column(Column, Test)
        /// The condition holds for `g`, its row of `wait_groups`.
        case wait(SQL)
        case waits
        /// It is no stray.
        case isOwned(OwnedRows)
        /// 1 if its workflow id has had a later run, and 0 otherwise.
        case hasSuccessor(Test)
        /// The workflow id of its parent, if lists fold it.
        case foldedUnder(Test)
        /// A list of `ShownAttributes` has a value that passes the test.
        case shown(String, Test)
        case hasAttribute(String)
        /// One of its values passes the test for its form. A run without a list has an empty one.
        case attribute(String, [(form: IndexedValues.Form, test: Test)], isList: Bool)
    }

    let subject: Subject
    var isNegated = false
}

extension Logic<Term> {
    init(
        _ filter: FilterSyntax, stuck: StuckGroups = StuckGroups(),
        _ meaning: (String) throws(FilterProblem) -> Attribute
    ) throws(FilterProblem) {
        self = try filter.root.map { comparison throws(FilterProblem) in
            Term(subject: try comparison.subject(try meaning(comparison.name), stuck), isNegated: comparison.isNegated)
        }
    }

    static func column(_ column: Column, _ test: Test, isNegated: Bool = false) -> Self {
        .term(Term(subject: .column(column, test), isNegated: isNegated))
    }

    static func column(_ column: Column, is text: String) -> Self { .column(column, .oneOf([.text(text)])) }

    static func status(in statuses: [Temporal.WorkflowExecutionStatus], isNegated: Bool = false) -> Self {
        .column(.status, .oneOf(statuses.map { .int($0.rawValue) }), isNegated: isNegated)
    }
}

extension StateValue {
    /// For a column of milliseconds. All times between two of them compare alike, so the middle stands for each.
    static func milliseconds(_ count: Int64, per unit: Int64) -> StateValue {
        let (whole, rest) = count.quotientAndRemainder(dividingBy: unit)
        return rest == 0 ? .integer(whole) : .real(Double(whole) + (rest > 0 ? 0.5 : -0.5))
    }
}

extension FilterSyntax.Comparison {
    fileprivate func subject(_ attribute: Attribute, _ stuck: StuckGroups) throws(FilterProblem) -> Term.Subject {
        switch attribute {
        case .column(let column):
            try checkOperator(for: column == .status && operation == .startsWith ? nil : column.type)
            return .column(column, try test { $0.value(of: column) })
        case .hasSuccessor:
            try checkOperator(for: .bool)
            return .hasSuccessor(try test(\.bool))
        case .foldedUnder:
            try checkOperator(for: .keyword)
            return .foldedUnder(try test(\.string))
        case .shown(let name):
            try checkOperator(for: .keywordList)
            return .shown(name, try test(\.string))
        case .failureMessage where operation == .isSet: return .hasAttribute(FailureIndex.attribute)
        case .failureMessage:
            try checkOperator(for: .keyword)
            return .attribute(FailureIndex.attribute, [(.failureMessage, try test(\.string))], isList: false)
        case .wait where operation == .isSet: return .waits
        case .wait(let column):
            try checkOperator(for: column == .reason ? .keywordList : .keyword)
            return .wait(try column.condition(try test(\.string), stuck))
        case .custom(let name, _) where operation == .isSet: return .hasAttribute(name)
        case .custom(let name, let type):
            try checkOperator(for: type ?? .keyword)
            return .attribute(name, try tests(for: type), isList: type == .keywordList || type == .text)
        }
    }

    private func checkOperator(for type: Temporal.IndexedValueType?) throws(FilterProblem) {
        let isAllowed =
            switch operation {
            case .equal, .isSet: true
            case .oneOf: type != .text
            case .less, .lessOrEqual, .greater, .greaterOrEqual, .between:
                type != .text && type != .keywordList && type != .bool
            case .startsWith: type == .keyword
            case .like: false
            }
        guard !isAllowed else { return }
        let kind = type?.name.map { $0 + " type " } ?? ""
        throw .unsupported("operator '\(operation.rawValue)' not supported for \(kind)search attribute '\(name)'")
    }

    private func tests(for type: Temporal.IndexedValueType?) throws(FilterProblem) -> [(
        form: IndexedValues.Form, test: Test
    )] {
        switch type {
        case .keyword, .keywordList: return [(.string, try test(\.string))]
        case .text: return [(.string, try test(\.string)), (.word, words)]
        case .int, .double: return [(.number, try test(\.number))]
        case .bool: return [(.bool, try test(\.bool))]
        case .datetime: return [(.time, try test { $0.microseconds.map(StateValue.integer) })]
        default: break
        }
        guard operation != .startsWith else { return [(.string, try test(\.string))] }
        if literals.allSatisfy({ $0.string != nil }) {
            if let test = try? test({ $0.exactTime.map(StateValue.integer) }) { return [(.time, test)] }
            var tests: [(form: IndexedValues.Form, test: Test)] = [(.string, try test(\.string))]
            guard operation == .equal else { return tests }
            if let test = try? test(\.bool) { tests.append((.bool, test)) }
            return tests + [(.word, words)]
        }
        if let test = try? test(\.bool) { return [(.bool, test)] }
        return [(.number, try test(\.number))]
    }

    private var words: Test {
        guard case .text(let text)? = literals.first else { return .oneOf([]) }
        return .oneOf(IndexedValues.words(of: text))
    }

    private func test(_ convert: (FilterSyntax.Literal) -> StateValue?) throws(FilterProblem) -> Test {
        let values = try literals.map { literal throws(FilterProblem) in
            guard let value = convert(literal) else { throw .invalid("invalid \(name) value \(literal)\(advice)") }
            return value
        }
        guard let first = values.first, let last = values.last else { return .isSet }
        switch operation {
        case .less, .lessOrEqual: return .range(nil, .init(value: first, isIncluded: operation == .lessOrEqual))
        case .greater, .greaterOrEqual:
            return .range(.init(value: first, isIncluded: operation == .greaterOrEqual), nil)
        case .between: return .range(.init(value: first), .init(value: last))
        case .startsWith: if case .text(let text) = first { return .prefix(text) }
        case .equal, .oneOf, .like, .isSet: break
        }
        return .oneOf(values)
    }

    private var advice: String {
        switch Column(rawValue: name) {
        case .status: ""
        case .start, .execution, .close: ": write a time like '2026-01-31T12:00:00Z', or nanoseconds since 1970"
        case .duration: ": write a duration like '1h30m', or nanoseconds"
        default: ": it does not have the type of the search attribute"
        }
    }
}

extension FilterSyntax.Literal {
    fileprivate var string: StateValue? { if case .text(let text) = self { .text(text) } else { nil } }

    fileprivate var number: StateValue? {
        switch self {
        case .integer(let number): .integer(number)
        case .fraction(let number): .real(number)
        case .text(let text): Self(number: text)?.number
        case .bool: nil
        }
    }

    fileprivate var bool: StateValue? {
        switch self {
        case .bool(true), .text("true"): .integer(1)
        case .bool(false), .text("false"): .integer(0)
        default: nil
        }
    }

    /// RFC 3339, as microseconds since 1970.
    fileprivate var exactTime: Int64? {
        if case .text(let text) = self { SearchAttributeValue.microseconds(Array(text.utf8)[...]) } else { nil }
    }

    /// Also a date alone, which means its start in UTC.
    fileprivate var microseconds: Int64? {
        switch self {
        case .integer(let nanoseconds): nanoseconds / 1_000
        case .text(let text): exactTime ?? Self.text(text + "T00:00:00Z").exactTime
        default: nil
        }
    }

    fileprivate func value(of column: Column) -> StateValue? {
        switch (column, self) {
        case (.status, _): status.map { .int($0) }
        case (.start, .integer(let count)), (.execution, .integer(let count)), (.close, .integer(let count)),
            (.duration, .integer(let count)):
            .milliseconds(count, per: 1_000_000)
        case (.start, _), (.execution, _), (.close, _): microseconds.map { .milliseconds($0, per: 1_000) }
        case (.duration, .text(let text)): Self.nanoseconds(text).map { .milliseconds($0, per: 1_000_000) }
        case (.duration, _): nil
        case (.eventCount, _), (.historyByteCount, _): number
        default: string
        }
    }

    private var status: Int32? {
        (1...8).first { number in
            let name = Temporal.WorkflowExecutionStatus(rawValue: number).name.lowercased()
            return switch self {
            case .integer(let written): written == number
            case .text(let text):
                [name, "workflowexecutionstatus" + name, name == "canceled" ? "cancelled" : name].contains(
                    text.lowercased().filter { $0 != "_" && $0 != "-" })
            default: false
            }
        }
    }
}
