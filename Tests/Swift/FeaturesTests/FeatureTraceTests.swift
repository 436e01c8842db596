import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralEngineTrace
import RaftoralProtobuf
import XCTest

@testable import RaftoralFeatures

/// Plays the traces of Tests/Swift/EngineTests/Traces that need the state of a feature.
final class FeatureTraceTests: XCTestCase {
    func test_featuresDoWhatTheTracesSay() throws {
        for feature in ["Batches", "Schedules", "Visibility"] {
            let differences = try Traces.differences(in: feature) { try TracedEngine { [try SchedulesAndJobs($0)] } }
            for difference in differences { XCTFail(difference) }
        }
    }

    func test_noNumberOfACommandMakesApplyTrap() throws {
        XCTAssertGreaterThan(try Traces.playExtremes { try TracedEngine { [try SchedulesAndJobs($0)] } }, 1_000)
    }
}

private struct SchedulesAndJobs: TracedFeature {
    private let engine: ExecutionMachine
    private let schedules: Schedules
    private let batches: Batches

    init(_ engine: ExecutionMachine) throws {
        (self.engine, schedules, batches) = (engine, try Schedules(nil, in: engine), try Batches(nil, in: engine))
        engine.components = [schedules, batches, Visibility(nil, in: engine)]
    }

    var records: [(name: String, message: any ProtobufMessage)] {
        var records: [(name: String, message: any ProtobufMessage)] = []
        for schedule in schedules.schedules(where: { _ in true }).sorted(by: { $0.number < $1.number }) {
            records.append(("schedule \(schedule.id)", schedule.progress))
        }
        for job in (0...engine.namespaces.highestNumber).flatMap({ batches.jobs(in: $0) }) {
            records.append(("job \(job.request.jobID)", job))
        }
        return records
    }

    var nextDeadlineMilliseconds: Int64? { schedules.deadlines.nextMilliseconds(in: engine) }

    func dueCommand(at now: Int64, index: LogIndex) -> (command: ExecutionCommand, namespace: String)? {
        guard let due = schedules.deadlines.due(at: now, in: engine, countMax: 1).first, let schedule = schedules[due]
        else { return nil }
        let target = schedule.nextTarget(
            at: now, schedule.definition, engine.zones, engine.rules, capacity: schedules.bufferCapacity)
        return (
            .advanceSchedule(.init(scheduleID: schedule.id, workflowID: target, runID: "run-\(index.rawValue)")),
            engine.namespaces[number: schedule.namespace]?.name ?? ""
        )
    }
}
