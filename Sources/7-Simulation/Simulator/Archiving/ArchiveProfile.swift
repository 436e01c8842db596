import RaftoralBase
import RaftoralCluster

/// How the nodes of a simulation archive, and what the bucket does to them. Everything is small, so that images, gaps and pruning
/// happen within seconds.
package struct ArchiveProfile {
    package var configuration = ArchiveConfiguration(location: "bucket")
    /// Each life of a node takes one of these as its `--archive-lag-max`.
    var boundsMilliseconds: [UInt64?] = [nil]
    /// False: a node has no room for log segments that only the archive needs.
    var retainsLog = true
    var isEncrypted = true
    var latency: ClosedRange<UInt64> = 1_000_000...10_000_000
    var mishaps = SimulatedBucket.Mishaps()
    /// How often in the first 45 s of faults the bucket becomes unreachable for some or all machines.
    var outageCount = 0

    init() {
        configuration.isPlain = true
        configuration.pace.uploadMilliseconds = 500
        configuration.pace.imagePartByteCountMax = 128 << 10
        configuration.pace.pruneMilliseconds = 5_000
    }

    init(drawnFrom random: inout SeededRandom) {
        self.init()
        configuration.pace.uploadMilliseconds = random.draw(300...1_500)
        configuration.pace.logObjectByteCountMax = random.drawLogarithmic(4_000...200_000)
        configuration.pace.imageMilliseconds = random.draw(8_000...40_000)
        configuration.keepMilliseconds = random.chance(perMille: 200) ? nil : random.draw(2_000...12_000)
        retainsLog = random.chance(perMille: 500)
        isEncrypted = random.chance(perMille: 500)
        let fastest = random.drawLogarithmic(200_000...10_000_000)
        latency = fastest...(fastest * random.draw(1...4))
        func drawShare() -> Int { random.chance(perMille: 300) ? 0 : random.draw(1...80) }
        mishaps = .init(failedPerMille: drawShare(), unansweredPerMille: drawShare(), delayedPerMille: drawShare())
        outageCount = random.draw(retainsLog ? 0...6 : 1...3)
        guard configuration.keepMilliseconds != nil, random.chance(perMille: 400) else { return }
        // The floor then passes a leader that pauses for a few seconds, or that searches for the end.
        configuration.pace.imageMilliseconds = 2_000
        configuration.pace.pruneMilliseconds = 500
        configuration.keepMilliseconds = 1_000
    }
}
