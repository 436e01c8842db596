import RaftoralSimulator

/// Prints what the busiest node does with 4 and with 16 groups. Returns false if any figure rises by 25 % or more.
func reportScale(seed: UInt64, seconds: UInt64, isSpread: Bool, printsEvents: Bool) -> Bool {
    say("load: \(ScaleMeasurement.workflowsPerSecond) workflows a second in each group; all figures are per second")
    say(isSpread ? "all groups share one namespace and one queue" : "each group has a namespace of its own")
    var figures: [[Int]] = []
    for groupCount in [4, 16] {
        let found = ScaleMeasurement(
            groupCount: groupCount, isSpread: isSpread, seed: seed, seconds: seconds,
            traceSink: printsEvents ? { say($0) } : nil)
        say(
            "\(groupCount) groups, \(found.nodeCount) nodes: \(found.workflowCount) workflows; the busiest node has "
                + "\(found.entryCount) entries, \(found.messageCount) messages, \(found.byteCount) bytes")
        let started = groupCount * Int(ScaleMeasurement.workflowsPerSecond)
        guard found.outcome.isPassed, found.workflowCount >= started * 95 / 100 else {
            say(found.outcome.isPassed ? "the cluster falls behind its load" : found.outcome.report())
            return false
        }
        figures.append([found.entryCount, found.messageCount, found.byteCount])
    }
    let rises = zip(figures[0], figures[1]).map { 100 * ($1 - $0) / $0 }
    say("entries rise by \(rises[0]) %, messages by \(rises[1]) %, bytes by \(rises[2]) %; the bound is 25 %")
    return rises.allSatisfy { $0 < 25 }
}
