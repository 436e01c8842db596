import Foundation
import RaftoralSimulator

/// What the seeds of a run have reached together.
struct Coverage {
    /// The number of seeds for each item. Its first word is its kind.
    private var counts: [String: Int] = [:]

    private var ownerCounts: [OwnerEvent: Int] = [:]

    private static let prefix = "coverage|"

    /// How one process tells it to the other.
    static func line(of outcome: SimulationOutcome, marks: Set<String>) -> String {
        let kinds: [(String, Set<String>)] = [
            ("mark", marks), ("pair", outcome.examined?.meetings ?? []),
            ("method", outcome.examined?.methods ?? []),
            (
                "owners",
                Set(outcome.statistics.ownerCounts.filter { $0.value > 0 }.map { "\($0.key.rawValue)=\($0.value)" })
            ),
        ]
        return prefix + kinds.flatMap { kind, names in names.sorted().map { "\(kind) \($0)" } }.joined(separator: "|")
    }

    /// Returns false if the line is not one of `line(of:marks:)`.
    mutating func add(_ line: String) -> Bool {
        guard line.hasPrefix(Self.prefix) else { return false }
        for item in line.split(separator: "|").dropFirst() {
            let parts = item.split(separator: "=")
            guard item.hasPrefix("owners "),
                let event = OwnerEvent(rawValue: String(parts[0].dropFirst("owners ".count)))
            else {
                counts[String(item), default: 0] += 1
                continue
            }
            counts["owners \(event)", default: 0] += 1
            ownerCounts[event, default: 0] += Int(parts[1]) ?? 0
        }
        return true
    }

    func summary(inDetail: Bool) -> [String] {
        var lines: [String] = []
        if let seedCount = counts["owners \(OwnerEvent.started)"] {
            let events = OwnerEvent.allCases.map {
                "\($0.rawValue) \(ownerCounts[$0] ?? 0) (\(counts["owners \($0)"] ?? 0))"
            }
            lines.append(
                "\(seedCount) seeds with remote owners; in parentheses, the seeds: " + events.joined(separator: ", "))
        }
        for (kind, all, verb) in [
            ("mark", Self.marks, "reached"), ("pair", ExaminationReport.allMeetings.sorted(), "met"),
        ] {
            let missed = all.filter { counts["\(kind) \($0)"] == nil }
            guard missed.count < all.count else { continue }
            lines.append(
                "\(all.count - missed.count) of \(all.count) \(kind == "mark" ? "marks" : "pairs of features") \(verb)")
            guard inDetail else { continue }
            lines += missed.map { "  never \(verb): \($0)" }
            lines += all.filter { counts["\(kind) \($0)"] == 1 }.map { "  \(verb) by one seed: \($0)" }
        }
        guard inDetail else { return lines }
        return lines
            + ExaminationReport.allMethods.filter { counts["method \($0)"] == nil }.map {
                "  no action has succeeded with \($0)"
            }
    }

    /// The names in the calls of `reached`, from the sources that this program was built from.
    private static var marks: [String] {
        let sources = URL(fileURLWithPath: #filePath + "/../../..").standardized
        let files = FileManager.default.enumerator(atPath: sources.path)?.compactMap { $0 as? String } ?? []
        return files.filter { $0.hasSuffix(".swift") && !$0.hasPrefix("Generated") && !$0.hasPrefix("7-Simulation") }
            .flatMap { file -> [String] in
                let text = (try? String(contentsOf: sources.appendingPathComponent(file), encoding: .utf8)) ?? ""
                return text.components(separatedBy: "reached(\"").dropFirst().map { String($0.prefix { $0 != "\"" }) }
            }.sorted()
    }
}
