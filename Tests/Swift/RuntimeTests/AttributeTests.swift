import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

final class AttributeTests: XCTestCase {
    /// Its markers are the events 2 and 4.
    private let stages = Strict { context in
        for stage in 1...2 { try await context.upsertSearchAttributes(["Stage": stage]) }
        return try await context.next(WorkflowSignal<Int>("go"))
    }

    private func stage(in cluster: TestCluster) -> String? {
        let run = cluster[1].machine.run(workflowID: "w", in: 0)
        return run?.searchAttributes["Stage"].map { String(decoding: $0.data, as: UTF8.self) }
    }

    func test_aLateCopyChangesNothing_andTheNextRunKeepsTheAttributes() throws {
        let (cluster, run) = try TestCluster.running(stages)
        XCTAssertEqual(cluster.apply(cluster.log[1].0), .alreadyRecorded)
        let next = cluster.apply(
            .end(.init(run: run, epoch: 1, status: .completed, next: .init(type: "code", version: 1))))
        XCTAssertEqual(next, .ended)
        XCTAssertEqual(stage(in: cluster), "2")
    }

    func test_aResetHasTheAttributesOfTheCheckpointsThatItKeeps() throws {
        for (repair, kept) in [(nil, "1"), (Repair(keptEventIDs: [4]), "2")] {
            let (cluster, run) = try TestCluster.running(stages)
            cluster.apply(.end(.init(run: run, epoch: 1, status: .terminated)))
            let next = try cluster.reset(before: 4, repair)
            XCTAssertEqual(stage(in: cluster), kept)
            cluster.run()
            XCTAssertEqual(stage(in: cluster), "2")
            XCTAssertEqual(cluster.events(of: next).count { $0 == .upsertWorkflowSearchAttributes }, 2)
        }
    }

    func test_unusableAttributesAndTimeoutsThrowStepFailed_andHaveNoEffect() throws {
        let attributes: [[String: Double]] = [["Rate": .nan], ["": 1], ["WorkflowId": 1], ["RaftoralFailure": 1]]
        let options: [StartOptions] =
            [.init(timeout: .zero), .init(runTimeout: .seconds(-1)), .init(memo: ["rate": Double.nan])]
            + attributes.map { StartOptions(searchAttributes: $0) }
        let code = Strict { context in
            guard context.workflowID == "w" else { return 0 }
            var count = 0
            for (number, asked) in options.enumerated() {
                do { try await context.startChild(Strict.self, nil, id: "\(number)", options: asked) } catch {
                    if error is StepFailed { count += 1 }
                }
            }
            for values in attributes {
                do { try await context.upsertSearchAttributes(values) } catch { if error is StepFailed { count += 1 } }
            }
            return count
        }
        let (cluster, run) = try TestCluster.running(code)
        XCTAssertEqual(try cluster.outcome(run), "completed 11")
        XCTAssertFalse(cluster.events(of: run).contains(.startChildWorkflowExecutionInitiated))
        XCTAssertFalse(cluster.events(of: run).contains(.upsertWorkflowSearchAttributes))
    }
}
