import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// An operator stops a batch job that cancels 2 workflows a second.
enum StoppedJobScenario {
    static let rule = "a stopped batch job has failed, and has changed only the runs that it counts"

    static func write(_ script: Script) {
        let name = script.name
        let ids = (0..<4).map { "\(name)-\($0)" }
        var (isStopped, countedCount, cancelledCount) = (false, Int64(0), Int64(0))
        for id in ids { script.call(script.client.startRequest(id)) }
        script.call(
            Temporal.StartBatchOperationRequest(
                namespace: "default", jobID: name, reason: "scenario", executions: ids.map { .init(workflowID: $0) },
                maxOperationsPerSecond: 2, operation: .cancellationOperation(.init())))
        script.sleep(milliseconds: script.client.random.draw(1...700))
        // Under faults the job may have ended by now.
        script.call(
            Temporal.StopBatchOperationRequest(namespace: "default", jobID: name, reason: "mistake"),
            repeated: .notFound
        ) { _ in isStopped = true }
        script.call(Temporal.DescribeBatchOperationRequest(namespace: "default", jobID: name)) { job in
            script.require(isStopped ? job.state == .failed : job.state != .running, "the job is \(job.state)")
            countedCount = job.completeOperationCount
        }
        script.sleep(milliseconds: 1_000)
        for id in ids {
            script.call(script.describe(id)) {
                if $0.workflowExtendedInfo?.cancelRequested == true { cancelledCount += 1 }
            }
            script.terminate(id)
        }
        script.run {
            script.require(cancelledCount == countedCount, "it counts \(countedCount) of \(cancelledCount) runs")
        }
    }
}
