import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Which versions a run needs, passes on and shows.
final class RunVersionTests: XCTestCase {
    private var bench = Bench()

    private func deploy(_ build: String) {
        for type in [Temporal.TaskQueueType.workflow, .activity] {
            bench.apply(
                .deployment(.init(action: .join(.init(version: "shop.\(build)", queue: .init(name: "q", type: type))))))
        }
        bench.apply(.deployment(.init(action: .setCurrent(.init(deploymentName: "shop", buildID: build)))))
    }

    private func take() throws -> TaskToken {
        let task = try XCTUnwrap(bench.run.state.workflowTask)
        bench.apply(
            .startWorkflowTask(
                .init(
                    run: bench.run.id.index, scheduledEventID: task.scheduledEventID, attempt: task.attempt,
                    version: bench.run.version.ofNextTask.text)))
        return bench.run.token(of: try XCTUnwrap(bench.run.state.workflowTask))
    }

    private func complete(
        _ task: TaskToken, as behavior: Temporal.VersioningBehavior, _ commands: Temporal.Command.Attributes...
    ) {
        let request = Temporal.RespondWorkflowTaskCompletedRequest(
            commands: commands.map { .init(attributes: $0) }, versioningBehavior: behavior)
        bench.apply(.completeWorkflowTask(.init(token: task, request: request)))
    }

    private func moveOnce(to version: String) {
        let once = Temporal.VersioningOverride(
            override: .oneTime(.init(targetDeploymentVersion: WorkerVersion(version).message)))
        let request = Temporal.UpdateWorkflowExecutionOptionsRequest(
            workflowExecution: .init(workflowID: "w"),
            workflowExecutionOptions: .init(versioningOverride: once.encoded()),
            updateMask: .init(paths: ["versioning_override"]))
        bench.apply(.runOptions(.init(request: request)))
    }

    /// The builds that would be draining.
    private var needed: [String] {
        (bench.machine.namespaces.standard.deployments?.runCounts ?? [:]).keys.filter(\.isPinned).map(\.version.build)
            .sorted()
    }

    func test_aVersionIsNeededUntilItsLastAttemptHasEnded() throws {
        deploy("1")
        bench.start()
        complete(try take(), as: .autoUpgrade, .activity("a"), .activity("b", eager: true))
        let token = try bench.takeActivity(of: bench.run, version: "shop.1")
        XCTAssertEqual(bench.run.activities.open.map(\.version), ["shop.1", "shop.1"])
        deploy("2")
        bench.end(token)
        complete(try take(), as: .autoUpgrade)
        XCTAssertEqual(needed, ["1"])
        bench.pass(10_000)
        XCTAssertEqual(needed, [])
    }

    func test_aVersionIsNeededForAStandaloneActivity() throws {
        for (level, expected) in [(UInt32(8), ["1"]), (7, [])] {
            bench = Bench(level: level)
            deploy("1")
            let token = try bench.takeActivity(of: bench.startStandalone(), version: "shop.1")
            XCTAssertEqual(needed, expected)
            bench.end(token)
            XCTAssertEqual(needed, [])
        }
    }

    func test_aVersionIsNeededForAttemptsThatOutliveTheirRun() throws {
        for reports in [true, false] {
            bench = Bench()
            deploy("1")
            bench.start()
            complete(try take(), as: .pinned, .activity())
            let token = try bench.takeActivity(of: bench.run, version: "shop.1")
            bench.terminate()
            bench.pass(9_999)
            XCTAssertEqual(needed, ["1"])
            if reports { bench.end(token) } else { bench.pass(1) }
            XCTAssertEqual(needed, [])
        }
    }

    func test_aChildInheritsAOneTimeOverrideThatIsPending() throws {
        for (level, busy, version) in [(UInt32(8), ["1", "2"], "shop.2"), (7, ["2"], "shop.1")] {
            bench = Bench(level: level)
            deploy("2")
            deploy("1")
            bench.start()
            let task = try take()
            moveOnce(to: "shop.2")
            XCTAssertEqual(needed, busy)
            XCTAssertEqual(bench.run.state.versioning?.deploymentName, "shop")
            complete(task, as: .pinned, .startChild("child"))
            XCTAssertEqual(bench.run("child").version.ofNextTask.text, version)
        }
    }

    func test_aRunIsInTransitionWhileANewVersionHasItsTask() throws {
        var transition: String? {
            bench.run.state.versioning?.info(with: bench.run.state.workflowTask)?.versionTransition?.version
        }
        deploy("1")
        bench.start()
        for expected in ["shop.1", nil] {
            let task = try take()
            XCTAssertEqual(transition, expected)
            complete(task, as: .autoUpgrade)
            XCTAssertNil(transition)
            bench.signal("s")
        }
    }

    func test_aRunShowsTheDeploymentOfAWorkerWithoutVersioning() {
        let options = Temporal.WorkerDeploymentOptions(
            deploymentName: "shop", buildID: "1", workerVersioningMode: .unversioned)
        for (bench, name) in [(bench, "shop"), (Bench(level: 7), "")] {
            bench.start()
            bench.apply(
                .completeWorkflowTask(.init(token: bench.take(), request: .init(deploymentOptions: options.encoded()))))
            guard case .workflowTaskCompletedEventAttributes(let end)? = bench.event(4) else {
                return XCTFail("no end")
            }
            XCTAssertEqual(end.workerDeploymentName, name)
            XCTAssertEqual(
                bench.run.state.listedAttributes?.indexedFields,
                name.isEmpty ? nil : ["TemporalWorkerDeployment": .init(text: name, type: "Keyword")])
            XCTAssertNil(bench.run.state.versioning?.info(with: nil))
        }
    }
}
