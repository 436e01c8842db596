import RaftoralBase
import RaftoralEngine

/// Makes runs and filters. Each filter comes with its meaning, which shares no code with the product. Nil is SQL's NULL.
struct RandomFilters {
    typealias Filter = (text: String, holds: (ListedRun) -> Bool?)

    static let registered: SearchAttributeTypes = [
        "Shop": .keyword, "Tags": .keywordList, "Note": .text, "Size": .int, "Due": .datetime, "Paid": .bool,
    ]

    private static let names = ["a", "ab", "abc", "b", "é", "O'Neil", "1"]
    private static let statuses = ["Running", "Completed", "Failed", "Canceled"]
    private var random: SeededRandom

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    mutating func below(_ count: Int) -> Int { Int.random(in: 0..<count, using: &random) }
    private mutating func pick<Element>(_ all: [Element]) -> Element { all[below(all.count)] }
    private mutating func name() -> String { pick(Self.names) }

    mutating func attributes() -> [String: String] {
        let all = [
            ("Shop", "\"\(name())\""), ("Tags", "[\"\(name())\", \"\(name())\"]"), ("Size", "\(below(10))"),
            ("Free", "\(below(10)).5"),
            ("Note", "\"\(pick(["Red", "green"])), \(pick(["blue", "red"]))\""), ("Paid", pick(["true", "false"])),
            ("Due", "\"2030-01-01T1\(below(10)):00:00+10:00\""),
        ]
        return Dictionary(uniqueKeysWithValues: all.filter { _ in below(3) > 0 })
    }

    mutating func run() -> ListedRun {
        var run = ListedRun(
            namespace: below(8) == 0 ? 1 : 0, id: (below(30) == 0 ? "x-" : "w-") + name(), type: name(), queue: name())
        if below(4) == 0 { (run.parent, run.root) = ("w-" + name(), "w-" + name()) }
        if below(5) > 0 { run.attributes = attributes() }
        return run
    }

    mutating func filter(depth: Int = 3) -> Filter {
        guard depth > 0, below(4) > 0 else { return comparison() }
        let (one, other) = (filter(depth: depth - 1), filter(depth: below(depth)))
        // What decides AND alone is false, and what decides OR is true.
        func joined(_ keyword: String, decisive: Bool) -> Filter {
            func holds(_ run: ListedRun) -> Bool? {
                let both = [one.holds(run), other.holds(run)]
                return both.contains(decisive) ? decisive : both.contains(nil) ? nil : !decisive
            }
            return ("(\(one.text) \(keyword) \(other.text))", holds)
        }
        switch below(5) {
        case 0: return ("NOT \(one.text)", { one.holds($0).map(!) })
        case 1, 2: return joined("AND", decisive: false)
        default: return joined("or", decisive: true)
        }
    }

    private mutating func comparison() -> Filter {
        func number(_ text: String?) -> Double? { text.flatMap { Double($0) } }
        func text(_ json: String?) -> String? { json.map { String($0.dropFirst().dropLast()) } }
        switch below(19) {
        case 0, 1: return keyword("WorkflowId", prefix: "w-") { $0.id }
        case 2: return ("WorkflowId STARTS_WITH 'w-'", { $0.id.hasPrefix("w-") })
        case 3: return keyword("WorkflowType") { $0.type }
        case 4: return keyword("`TaskQueue`") { $0.queue }
        case 5: return keyword("ParentWorkflowId", prefix: "w-") { $0.parent }
        case 6: return keyword("RootWorkflowId", prefix: "w-") { $0.root ?? $0.id }
        case 7: return keyword("Shop") { text($0.attributes["Shop"]) }
        case 8, 9: return compare("ExecutionStatus", [1, 2, 3, 4], { "'\(Self.statuses[Int($0) - 1])'" }) { $0.status }
        case 10: return compare("StartTime", times, { "\(Int($0 * 1e6))" }) { Double($0.started) }
        case 11:
            if below(4) == 0 {
                return below(2) == 0
                    ? ("CloseTime IS NULL", { $0.status == 1 }) : ("CloseTime IS NOT NULL", { $0.status != 1 })
            }
            return compare(
                "CloseTime", times, hasNull: false, { "'1970-01-01T00:00:01.\("\(Int($0 * 10))".suffix(4))Z'" }
            ) { Double($0.end) }
        case 12:
            return compare("ExecutionDuration", [0, 0.5, 3, 20], { "'\($0)ms'" }) {
                $0.status == 1 ? nil : Double($0.closed - $0.started)
            }
        case 13:
            let name = pick(["Size", "Free"])
            return compare(name, [0, 2, 2.5, 7, 9.5], { "\($0)" }) { number($0.attributes[name]) }
        case 14:
            return compare("Due", [0.0, 3, 8], { "'2030-01-01T0\(Int($0)):00:00Z'" }) { run in
                number(run.attributes["Due"].map { String($0.dropFirst(13).prefix(1)) })
            }
        case 15:
            let (one, other) = (name(), name())
            return (
                "Tags IN (\"\(one)\", \"\(other)\")",
                { run in [one, other].contains { run.attributes["Tags"]?.contains("\"\($0)\"") == true } }
            )
        case 16:
            let word = pick(["red", "green", "blue"])
            return (
                "Note != 'pink \(word.uppercased())'", { $0.attributes["Note"]?.lowercased().contains(word) != true }
            )
        case 17: return ("Paid = " + pick(["true", "'true'"]), { $0.attributes["Paid"].map { $0 == "true" } })
        default:
            // More values than are read in order.
            let indexes = (0..<pick([1, 40])).map { _ in UInt64(below(200)) }
            if below(2) == 0 {
                return (
                    "RunId IN (\(indexes.map { "'run-\($0)'" }.joined(separator: ",")))", { indexes.contains($0.index) }
                )
            }
            let sizes = indexes.map { Double($0 / 4) }
            return (
                "Size IN (\(sizes.map { "\($0)" }.joined(separator: ",")))",
                { number($0.attributes["Size"]).map(sizes.contains) }
            )
        }
    }

    private var times: [Double] { [1_000, 1_010.5, 1_020, 1_035, 1_050.5, 1_999] }

    private mutating func keyword(_ attribute: String, prefix: String = "", _ value: @escaping (ListedRun) -> String?)
        -> Filter
    {
        func quoted(_ text: String) -> String { "'" + text.flatMap { $0 == "'" ? "''" : "\($0)" } + "'" }
        guard below(5) == 0 else { return compare(attribute, Self.names.map { prefix + $0 }, quoted, value) }
        let start = prefix + name()
        return ("\(attribute) STARTS_WITH \(quoted(start))", { value($0)?.hasPrefix(start) })
    }

    private mutating func compare<Value: Comparable>(
        _ attribute: String, _ values: [Value], hasNull: Bool = true, _ written: (Value) -> String,
        _ value: @escaping (ListedRun) -> Value?
    ) -> Filter {
        let (one, other) = (pick(values), pick(values))
        if hasNull, below(10) == 0 {
            return below(2) == 0
                ? ("\(attribute) IS NULL", { value($0) == nil }) : ("\(attribute) IS NOT NULL", { value($0) != nil })
        }
        let (first, second) = (written(one), written(other))
        let tests: [(String, (Value) -> Bool)] = [
            ("= \(first)", { $0 == one }), ("=\(first)", { $0 == one }), ("!= \(first)", { $0 != one }),
            ("<> \(first)", { $0 != one }),
            ("< \(first)", { $0 < one }), ("<= \(first)", { $0 <= one }), ("> \(first)", { $0 > one }),
            (">= \(first)", { $0 >= one }),
            ("IN (\(first), \(second))", { $0 == one || $0 == other }), ("NOT IN (\(first))", { $0 != one }),
            ("BETWEEN \(first) AND \(second)", { one <= $0 && $0 <= other }),
        ]
        let test = pick(tests)
        return ("\(attribute) \(test.0)", { value($0).map(test.1) })
    }
}
