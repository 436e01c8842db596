import RaftoralBase

extension Action {
    private static let briefFaults: [Fault.Kind] = [
        .kill, .powerLoss, .allLosePower, .shutDown, .pause, .isolate, .split, .oneWay, .partial, .slowLink, .reset,
        .slowDisk, .diskFull, .diskError, .transferLeader, .clockJump,
    ]
    private static let group = Parameter.word(["1", "2"])

    static let ofFaults: [Action] = [
        cluster(
            "fault", .faults, weight: 2, countMax: 12,
            [.word(briefFaults.map { "\($0)Fault" }), .word(["leader", "any"]), .word(["20", "500", "3000"])]
        ) { exam, step in
            guard let kind = Fault.Kind(rawValue: String(step[0].dropLast("Fault".count))) else { return }
            let cluster = exam.cluster
            let fault = Fault(
                kind: kind, at: 0, duration: .milliseconds(UInt64(step[2]) ?? 1), choice: exam.choice(step))
            cluster.statistics.faults += 1
            cluster.inflict(fault, on: step[1] == "leader" ? exam.anyLeader(step) : nil)
        },
        // Nodes refuse a third of their proposals, those of their own services too.
        cluster("overload", .faults, countMax: 3, [.word(["100", "1500"])]) { exam, step in
            exam.cluster.checker.overload(for: .milliseconds(UInt64(step[0]) ?? 1), seed: exam.choice(step))
        },
        cluster("mishap", .workerFaults, weight: 3, [.word(Worker.Mishap.allCases.map(\.rawValue))]) { exam, step in
            exam.anyWorker(step)?.mishap = Worker.Mishap(rawValue: step[0])
        },
        cluster("restartWorkers", .workerFaults, weight: 2, countMax: 4, [.word(["one", "all", "gracefully"])]) {
            exam, step in
            let workers = exam.workers
            for worker in step[0] == "one" ? [exam.anyWorker(step)].compactMap({ $0 }) : workers.running {
                if step[0] == "gracefully" {
                    worker.shutDown { workers.restart(worker) }
                } else {
                    workers.restart(worker)
                }
            }
        },
        cluster("freezeWorkers", .workerFaults, countMax: 4, [.word(["100", "1500"])]) { exam, step in
            for loop in exam.workers.running.map(\.machine.loop) {
                loop.pause()
                exam.cluster.world.schedule(after: .milliseconds(UInt64(step[0]) ?? 1), loop.resume)
            }
        },
        cluster(
            "cutLink", .lastingFaults, countMax: 1, [.word(["bothWays", "oneWay"])],
            if: { $0.nodeCount * $0.shardCount > 2 }
        ) { $0.lastingFaults.cutLink(bothWays: $1[0] == "bothWays", choice: $0.choice($1)) },
        cluster(
            "stopGroup", .lastingFaults, countMax: 1, [group, .word(["alone", "inOutage"])], if: { $0.shardCount > 1 }
        ) {
            $0.lastingFaults.stop(GroupID(UInt64($1[0]) ?? 1), inOutage: $1[1] == "inOutage")
        },
        cluster("wrongClock", .lastingFaults, countMax: 1, [group, .word(["3600", "-3600", "18000"])]) { exam, step in
            exam.lastingFaults.bootWithWrongClock(GroupID(UInt64(step[0]) ?? 1), seconds: Int64(step[1]) ?? 0)
        },
        cluster("takeAddress", .lastingFaults, countMax: 1, if: { $0.nodeCount > 1 }) {
            $0.lastingFaults.takeAddress(choice: $0.choice($1))
        },
        cluster("slowBucket", .promotions, countMax: 1, [.word(["50", "150"])]) { exam, step in
            let time = Nanoseconds.milliseconds(UInt64(step[0]) ?? 1)
            exam.cluster.archive?.bucket.latency = time / 2...time
        },
        cluster("loseObject", .lastingFaults, weight: 2, countMax: 1, if: { $0.hasArchive }) {
            $0.lastingFaults.loseObject(choice: $0.choice($1))
        },
    ]

    static let ofClusters: [Action] = [
        cluster(
            "split", .splits, weight: 2, countMax: 2,
            [.word(["halving", "halving", "whole"]), .word(["toTheEnd", "toTheEnd", "aborted"])]
        ) {
            $0.cluster.groups?.splitDefault(halves: $1[0] == "halving", isAborted: $1[1] == "aborted")
        },
        cluster("backUp", .backups, countMax: 2) { exam, step in
            exam.cluster.inflict(Fault(kind: .backUp, at: 0, duration: 0, choice: exam.choice(step)))
        },
        cluster("restore", .backups, countMax: 1) { exam, _ in exam.restore() },
        cluster("recover", .backups, countMax: 1) { $0.recover(choice: $0.choice($1)) },
        cluster(
            "promote", .promotions, countMax: 1,
            [.word(["planned", "afterOutage"]), .word(["oldStaysDown", "oldReturns"])]
        ) {
            $0.promote(isPlanned: $1[0] == "planned", oldReturns: $1[1] == "oldReturns")
        },
    ]
}
