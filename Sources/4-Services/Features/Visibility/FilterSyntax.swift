import RaftoralBase

/// Why a filter is refused. The three kinds and their first words are those of Temporal's server.
struct FilterProblem: Error, Equatable {
    let reason: String

    init(reason: String) { self.reason = reason }

    static func malformed(_ text: String) -> Self { Self(reason: "malformed SQL query: " + text) }
    static func unsupported(_ text: String) -> Self { Self(reason: "operation is not supported: " + text) }
    static func invalid(_ text: String) -> Self { Self(reason: "invalid expression: " + text) }

    var message: String { "invalid query: " + reason }
}

/// Terms joined by AND and OR. NOT is part of a term.
enum Logic<Term: Sendable>: Sendable {
    case term(Term)
    /// Without parts it always holds.
    case all([Logic])
    case any([Logic])

    var terms: [Term] {
        switch self {
        case .term(let term): [term]
        case .all(let parts), .any(let parts): parts.flatMap { $0.terms }
        }
    }

    /// The parts that must all hold.
    var conjuncts: [Logic] { if case .all(let parts) = self { parts } else { [self] } }
    var disjuncts: [Logic] { if case .any(let parts) = self { parts } else { [self] } }

    var levelCount: Int {
        switch self {
        case .term: 0
        case .all(let parts), .any(let parts): 1 + (parts.map { $0.levelCount }.max() ?? 0)
        }
    }

    func map<Other>(_ transform: (Term) throws(FilterProblem) -> Other) throws(FilterProblem) -> Logic<Other> {
        switch self {
        case .term(let term): .term(try transform(term))
        case .all(let parts): .all(try parts.map { part throws(FilterProblem) in try part.map(transform) })
        case .any(let parts): .any(try parts.map { part throws(FilterProblem) in try part.map(transform) })
        }
    }

    func holds(_ test: (Term) -> Bool) -> Bool {
        switch self {
        case .term(let term): test(term)
        case .all(let parts): parts.allSatisfy { $0.holds(test) }
        case .any(let parts): parts.contains { $0.holds(test) }
        }
    }
}

/// The filter of a list as it is written: comparisons joined by AND, OR, NOT and parentheses. Names have no types yet.
///
///     WorkflowType = 'order' AND (ExecutionStatus = 'Running' OR StartTime > '2026-01-01T00:00:00Z')
struct FilterSyntax: Sendable {
    enum Literal: Sendable {
        case text(String)
        case integer(Int64)
        case fraction(Double)
        case bool(Bool)
    }

    enum Operator: String, Sendable {
        case equal = "="
        case less = "<"
        case lessOrEqual = "<="
        case greater = ">"
        case greaterOrEqual = ">="
        case oneOf = "IN"
        case between = "BETWEEN"
        case startsWith = "STARTS_WITH"
        case like = "LIKE"
        case isSet = "IS NOT NULL"
    }

    struct Comparison: Sendable {
        let name: String
        let operation: Operator
        let literals: [Literal]
        let isNegated: Bool
    }

    /// The filter of a list.
    static let byteCountMax = 16 << 10
    /// Comparisons in the filter of a list. SQLite bounds the height of an expression.
    static let comparisonCountMax = 800
    /// Levels of AND within OR within AND in the filter of a list. The stack of SQLite's parser has 100 entries.
    static let levelCountMax = 20
    /// Parentheses within each other in the filter of a list. Each takes some of the stack.
    static let parenthesisCountMax = 100

    private(set) var root = Logic<Comparison>.all([])
    private(set) var isGroupedByStatus = false

    /// The filter that every run passes.
    init() {}

    init(_ text: String) throws(FilterProblem) {
        guard text.utf8.count <= Self.byteCountMax else {
            throw .invalid("it has more than \(Self.byteCountMax) bytes")
        }
        var parser = Parser(tokens: try Token.split(text)[...], byteCount: text.utf8.count)
        if let first = parser.tokens.first, !first.matches(";"), !parser.isAtClause {
            root = try parser.joined(by: "OR", isNegated: false, depth: 0)
        }
        if parser.take("GROUP") {
            try parser.expect("BY")
            guard try parser.name() == "ExecutionStatus", !parser.take(",") else {
                throw .unsupported("'GROUP BY' clause is only supported for ExecutionStatus")
            }
            isGroupedByStatus = true
        }
        if parser.take("ORDER") { throw .unsupported("'ORDER BY' clause") }
        if parser.take("LIMIT") { throw .unsupported("'LIMIT' clause") }
        _ = parser.take(";")
        guard parser.tokens.isEmpty else { throw parser.syntaxError }
        guard root.terms.count <= Self.comparisonCountMax else {
            throw .invalid("it has more than \(Self.comparisonCountMax) comparisons: use IN for many values")
        }
        guard root.levelCount <= Self.levelCountMax else {
            throw .invalid("it has more than \(Self.levelCountMax) levels of AND and OR")
        }
    }
}

private struct Token {
    enum Kind { case word, sign, quotedName, text }

    let kind: Kind
    let text: String
    /// The offset of the byte behind it.
    let end: Int

    func matches(_ keyword: String) -> Bool { (kind == .word || kind == .sign) && text.uppercased() == keyword }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (0x09...0x0D).contains(byte) }

    static func split(_ text: String) throws(FilterProblem) -> [Token] {
        var (tokens, rest): ([Token], ArraySlice<UInt8>) = ([], Array(text.utf8)[...])
        while let first = rest.popFirst() {
            guard !isSpace(first) else { continue }
            var (kind, bytes) = (Kind.sign, [first])
            if "'\"`".utf8.contains(first) {
                (kind, bytes) = (first == UInt8(ascii: "`") ? .quotedName : .text, try quoted(by: first, &rest))
            } else if "<>!".utf8.contains(first) {
                if let next = rest.first, "=>".utf8.contains(next) { bytes.append(rest.removeFirst()) }
            } else if !"()=,;".utf8.contains(first) {
                let word = rest.prefix { !isSpace($0) && !"()=,;<>!'\"`".utf8.contains($0) }
                rest = rest.dropFirst(word.count)
                (kind, bytes) = (.word, bytes + word)
            }
            tokens.append(Token(kind: kind, text: String(decoding: bytes, as: UTF8.self), end: rest.startIndex))
        }
        return tokens
    }

    /// As in MySQL, a quote within a text is written twice or after a backslash.
    private static func quoted(by quote: UInt8, _ rest: inout ArraySlice<UInt8>) throws(FilterProblem) -> [UInt8] {
        var bytes: [UInt8] = []
        while var byte = rest.popFirst() {
            if byte == quote {
                guard rest.first == quote else { return bytes }
                rest.removeFirst()
            } else if byte == UInt8(ascii: "\\"), quote != UInt8(ascii: "`"), let escaped = rest.popFirst() {
                byte = zip("0bnrt".utf8, [0, 8, 10, 13, 9]).first { $0.0 == escaped }?.1 ?? escaped
            }
            bytes.append(byte)
        }
        throw .malformed("the quote \(Unicode.Scalar(quote)) is not closed")
    }
}

private struct Parser {
    typealias Node = Logic<FilterSyntax.Comparison>

    var tokens: ArraySlice<Token>
    let byteCount: Int

    var isAtClause: Bool {
        guard let first = tokens.first, let second = tokens.dropFirst().first else { return false }
        return second.matches("BY") || first.matches("LIMIT") && Int(second.text) != nil
    }

    /// Temporal counts from the start of the SELECT statement into which it puts the filter.
    var syntaxError: FilterProblem {
        let position = "select * from table1 where ".utf8.count + (tokens.first?.end ?? byteCount) + 1
        return .malformed(
            "syntax error at position \(position)" + (tokens.first.map { " near '\($0.text.prefix(100))'" } ?? ""))
    }

    mutating func take(_ keyword: String) -> Bool {
        guard tokens.first?.matches(keyword) == true else { return false }
        tokens.removeFirst()
        return true
    }

    mutating func expect(_ keyword: String) throws(FilterProblem) { if !take(keyword) { throw syntaxError } }

    /// NOT moves down to the comparisons by De Morgan's laws, which also hold with SQL's NULL.
    mutating func joined(by keyword: String, isNegated: Bool, depth: Int) throws(FilterProblem) -> Node {
        var parts: [Node] = []
        repeat {
            parts.append(
                keyword == "OR"
                    ? try joined(by: "AND", isNegated: isNegated, depth: depth)
                    : try operand(isNegated: isNegated, depth: depth))
        } while take(keyword)
        if parts.count == 1 { return parts[0] }
        return (keyword == "AND") != isNegated ? .all(parts.flatMap(\.conjuncts)) : .any(parts.flatMap(\.disjuncts))
    }

    private mutating func operand(isNegated: Bool, depth: Int) throws(FilterProblem) -> Node {
        var isNegated = isNegated
        while take("NOT") { isNegated.toggle() }
        guard take("(") else { return .term(try comparison(isNegated: isNegated)) }
        guard depth < FilterSyntax.parenthesisCountMax else {
            throw .invalid("it has more than \(FilterSyntax.parenthesisCountMax) levels of parentheses")
        }
        let node = try joined(by: "OR", isNegated: isNegated, depth: depth + 1)
        try expect(")")
        return node
    }

    mutating func name() throws(FilterProblem) -> String {
        guard let token = tokens.first, token.kind != .sign, !token.matches("AND"), !token.matches("OR") else {
            throw syntaxError
        }
        guard token.kind == .quotedName || token.kind == .word && FilterSyntax.Literal(number: token.text) == nil else {
            throw .invalid(
                "the left side of a comparison must be the name of a search attribute, not '\(token.text.prefix(100))'")
        }
        tokens.removeFirst()
        return token.text
    }

    private mutating func comparison(isNegated: Bool) throws(FilterProblem) -> FilterSyntax.Comparison {
        let name = try name()
        var (operation, literals, isNegated) = (FilterSyntax.Operator.isSet, [FilterSyntax.Literal](), isNegated)
        if take("IS") {
            if !take("NOT") { isNegated.toggle() }
            try expect("NULL")
        } else if take("!=") || take("<>") {
            (operation, literals, isNegated) = (.equal, [try literal()], !isNegated)
        } else {
            if take("NOT") { isNegated.toggle() }
            guard let token = tokens.first, let written = FilterSyntax.Operator(rawValue: token.text.uppercased()),
                take(written.rawValue)
            else { throw syntaxError }
            (operation, literals) = (written, try self.literals(of: written))
        }
        return .init(name: name, operation: operation, literals: literals, isNegated: isNegated)
    }

    private mutating func literals(of operation: FilterSyntax.Operator) throws(FilterProblem) -> [FilterSyntax.Literal]
    {
        if operation == .oneOf { try expect("(") }
        var literals = [try literal()]
        if operation == .between {
            try expect("AND")
            literals.append(try literal())
        } else if operation == .oneOf {
            while take(",") { literals.append(try literal()) }
            try expect(")")
        }
        return literals
    }

    private mutating func literal() throws(FilterProblem) -> FilterSyntax.Literal {
        guard let token = tokens.first, token.kind != .sign else { throw syntaxError }
        tokens.removeFirst()
        if token.kind == .text { return .text(token.text) }
        if token.matches("TRUE") || token.matches("FALSE") { return .bool(token.matches("TRUE")) }
        if token.matches("NULL") { throw .invalid("a comparison with NULL never holds: use IS NULL or IS NOT NULL") }
        if token.kind == .word, let number = FilterSyntax.Literal(number: token.text) { return number }
        throw .unsupported(
            "column name on the right side of comparison expression (did you forget to quote \"\(token.text.prefix(100))\"?)"
        )
    }

}

extension FilterSyntax.Literal: CustomStringConvertible {
    init?(number text: String) {
        if let integer = Int64(text) {
            self = .integer(integer)
        } else if let fraction = Double(text), fraction.isFinite {
            self = .fraction(fraction)
        } else {
            return nil
        }
    }

    var description: String {
        switch self {
        case .text(let text): "'\(text.prefix(100))'"
        case .integer(let number): "\(number)"
        case .fraction(let number): "\(number)"
        case .bool(let value): "\(value)"
        }
    }

    /// `1h30m` and `1.5s` as in Go, `2d`, `01:30:00`, or digits alone.
    static func nanoseconds(_ text: String) -> Int64? {
        if let count = Int64(text) { return count }
        let clock = text.split(separator: ":", omittingEmptySubsequences: false)
        let written = clock.count == 3 ? "\(clock[0])h\(clock[1])m\(clock[2])s"[...] : text[...]
        let units: [Substring: Double] = [
            "ns": 1, "us": 1e3, "µs": 1e3, "ms": 1e6, "s": 1e9, "m": 60e9, "h": 3_600e9, "d": 86_400e9,
        ]
        guard let terms = DurationTerm.all(in: written, units: units) else { return nil }
        return Int64(exactly: terms.reduce(0) { $0 + $1.length }.rounded())
    }
}
