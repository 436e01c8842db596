import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralTemporalMessages

/// Brings time zones from this node's files into the log: when a call first names one, and when the leader has a later release.
package final class ZoneLoader: GroupService {
    /// Reads the first bytes of a file of the zone database, and blocks. Nil: there is none.
    package typealias Files = @Sendable (_ path: String, _ byteCountMax: Int) -> [UInt8]?

    /// A file of the zone database.
    private static let fileByteCountMax = 64 << 10
    /// Calls that wait on one node for the files of time zones.
    private static let waitingCountMax = 1_024
    /// How often the leader looks for a later release of the zone database.
    private static let checkInterval = Nanoseconds.seconds(3_600)

    package var files: Files = { _, _ in nil }
    private let group: any Group
    private let machine: EngineMachine
    private var waitingCount = 0
    private let job: LeaderJob

    init(_ group: any Group, _ machine: EngineMachine) {
        (self.group, self.machine, job) = (group, machine, LeaderJob(group))
    }

    /// Runs `body` once the group knows the zone. If this node has no such zone, either, `body` gets that as a problem.
    package func load(_ name: String, for call: any ServiceCall, _ body: @escaping (_ problem: String?) -> Void) {
        guard machine.engine.zones.rules(of: name) == nil else { return body(nil) }
        let unknown =
            "unknown time zone '\(name.prefix(100))': name one such as Europe/Berlin, "
            + "and check that node \(group.node.id) has the package tzdata"
        guard TimeZoneRules.isName(name) else { return body(unknown) }
        guard waitingCount < Self.waitingCountMax else {
            return call.fail(.resourceExhausted, "\(waitingCount) calls wait for time zones: try again")
        }
        waitingCount += 1
        group.node.environment.work.perform { [files] in
            Self.read(name, release: Self.release(files), files)
        } completion: { [self] rules in
            waitingCount -= 1
            guard let rules else { return body(unknown) }
            group.propose(.timeZone(rules: rules)) { if call.succeeded($0) != nil { body(nil) } }
        }
    }

    /// Says whether `load` would find a zone. It may block, and any thread may call it.
    package var canLoad: @Sendable (String) -> Bool {
        let (zones, files) = (machine.engine.zones, files)
        return { zones.rules(of: $0) != nil || TimeZoneRules.isName($0) && Self.read($0, release: "", files) != nil }
    }

    package func reconcile(now: Nanoseconds) {
        guard !machine.engine.zones.isEmpty, let attempt = job.begin() else { return }
        let known = machine.engine.zones.values.ordered { $0.name < $1.name }
        group.node.environment.work.perform { [files] in
            let release = Self.release(files)
            return known.filter { $0.release < release }.compactMap { Self.read($0.name, release: release, files) }
        } completion: { [group] later in
            attempt.end(pause: Self.checkInterval)
            for rules in later { group.propose(.timeZone(rules: rules)) { _ in } }
        }
    }

    private static func read(_ name: String, release: String, _ files: Files) -> TimeZoneRules? {
        files(name, fileByteCountMax).flatMap { TimeZoneRules(name: name, release: release, file: $0) }
    }

    /// Such as `2025b`; empty if the files do not tell.
    private static func release(_ files: Files) -> String {
        let words = String(decoding: files("tzdata.zi", 32) ?? [], as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard words.count >= 3, words[1] == "version", Int(words[2].prefix(4)) != nil else { return "" }
        return String(words[2].prefix { $0.isASCII && ($0.isLetter || $0.isNumber) })
    }
}

extension Temporal.Command {
    /// Of the cron schedule of the run that it starts; nil for UTC.
    var zoneName: String? {
        switch attributes {
        case .startChildWorkflowExecutionCommandAttributes(let child): CronSchedule.zoneName(in: child.cronSchedule)
        case .continueAsNewWorkflowExecutionCommandAttributes(let next): CronSchedule.zoneName(in: next.cronSchedule)
        default: nil
        }
    }
}
