import XCTest

@testable import RaftoralSimulator

/// The plan of each expected failure that has been fixed.
final class FormerFailureTests: XCTestCase {
    private static let plans: KeyValuePairs = [
        "an update that is sent again acts in the next run": """
        nodes 1 shards 1 archive false
        1 0 start a retries refuse idle
        2 500 split halving toTheEnd
        3 500 freezeWorkers 300
        4 505 update a current fail
        """,
        "a child of an ended parent works": """
        nodes 1 shards 2 archive false
        1 0 start d plain refuse idle
        2 500 signal d current child a terminating idle
        3 510 terminate d current
        """,
        "a new run's messages overtake those of the last one": """
        nodes 1 shards 2 archive false
        1 0 start a plain refuse idle
        2 0 start d plain refuse idle
        3 500 fault slowLinkFault leader 3000
        4 500 signal d current tell a idle
        5 500 signal d current tell a idle
        6 530 start d plain terminateExisting tell a idle
        """,
        "a new run's messages overtake those that wait for a hold": """
        nodes 1 shards 1 archive false
        1 0 start a plain refuse idle
        2 500 moveAndUndo a 2000 once
        3 800 start b plain refuse tell a idle,continue
        4 2700 signal b current tell a idle
        """,
        "a new run's messages overtake those that wait for a task": """
        nodes 1 shards 1 archive false
        1 0 start a plain refuse continue
        2 10 signal a current idle
        3 10 mishap drop
        4 1000 start b plain refuse tell a idle,continue
        5 2900 signal b current tell a idle
        """,
        "a wrong clock separates the groups": """
        nodes 1 shards 2 archive false
        1 0 wrongClock 2 3600
        """,
        "one broken link between two groups stalls workflows": """
        nodes 3 shards 2 archive false
        1 0 cutLink bothWays
        """,
        "no worker starts while the home is down": """
        nodes 1 shards 2 archive false
        1 500 stopGroup 1 alone
        2 500 restartWorkers all
        """,
        "a node does not poll its own shard after an outage": """
        nodes 3 shards 2 archive false
        1 0 useNamespace a plain
        2 2000 stopGroup 1 inOutage
        """,
        "a reset waits for a deleted child": """
        nodes 1 shards 2 archive false
        1 0 start d plain refuse child a terminating idle
        2 1000 terminate d current
        3 2000 reset d newest last reapplying
        4 2002 deleteRun a newest temporal
        """,
        "a reset waits unreported for an ended operation of a deleted endpoint": """
        nodes 1 shards 1 archive false
        1 0 start a plain refuse operation b starting idle
        2 500 signal a current complete
        3 1000 signal b current complete
        4 1200 endpoint renewing
        5 1500 reset a newest middle dropping
        """,
        "a revived parent waits for a child that is gone": """
        nodes 1 shards 1 archive false
        1 0 backUp
        2 2000 start a plain refuse child d terminating idle
        3 2600 export a
        4 4000 restore plain
        5 4100 revive a
        """,
        "one broken link makes the status advise a recovery": """
        nodes 1 shards 3 archive false
        1 0 cutLink oneWay
        """,
        "a worker keeps its cache of a revived run": """
        nodes 1 shards 1 archive false
        1 0 start a plain refuse idle
        2 500 export a
        3 700 start b plain refuse idle
        4 1000 signal a current idle
        5 1500 revive a
        6 3000 signal a current idle
        """,
        "a worker keeps its cache of a scheduled run that begins again": """
        nodes 1 shards 2 archive false
        1 0 distance 300
        2 1500 backUp
        3 2300 createSchedule a skip idle
        4 6000 freezeWorkers 9000
        5 6000 restore plain
        6 8000 signal s current idle
        """,
        "revisions repeat after time has gone back": """
        nodes 1 shards 1 archive false
        1 0 backUp
        2 1000 variable put
        3 1200 restore
        4 1300 variable put
        """,
        "a lost object makes the archive useless": """
        nodes 1 shards 1 archive true
        1 0 start a cron refuse complete
        2 5000 loseObject
        """,
        "a replaced cluster serves again": """
        nodes 1 shards 1 archive true
        1 0 promote afterOutage oldReturns
        """,
        "a node stays cut off after its address was taken": """
        nodes 3 shards 1 archive false
        1 0 takeAddress
        """,
    ]

    func testNoneBreaksARule() throws {
        for (name, plan) in Self.plans {
            for seed in Variants.seeds(few: 1, all: 8) {
                var options = SimulationOptions(seed: seed)
                options.plan = try Plan(plan)
                let outcome = simulate(options)
                XCTAssertEqual(outcome.examined?.brokenRules, [], "\(name), seed \(seed)")
                XCTAssertNil(outcome.violation, "\(name), seed \(seed)")
            }
        }
    }
}
