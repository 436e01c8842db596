import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

final class FilterTests: XCTestCase {
    private func makeStore() throws -> ListedStore {
        let store = try ListedStore()
        store.scope.registered = [
            "Customer": .keyword, "Tags": .keywordList, "Note": .text, "Size": .int, "Paid": .bool,
        ]
        store.start(
            ListedRun(
                id: "it's \"a\\b\"",
                attributes: [
                    "Customer": #""M\u00fcller \u0026 [Co]""#, "Warehouse": #""north""#, "Urgent": "true",
                    "Weight": "2.5",
                    "Due": #""2030-01-01T19:00:00+09:00""#, "TemporalScheduledById": #""nightly""#,
                    "Note": #""Payment was declined.""#,
                ]))
        store.start(ListedRun(id: "other", attributes: ["Weight": #""2.5""#]))
        store.time += 5_400_000
        store.end(1, status: 6)
        return store
    }

    private func reason(_ filter: String, _ store: ListedStore) -> String {
        do { return "accepted: \(try store.list(filter))" } catch {
            return (error as? FilterProblem)?.reason ?? "\(error)"
        }
    }

    func test_valuesAreFoundHoweverTheyAreWritten() throws {
        let store = try makeStore()
        for filter in [
            #"WorkflowId = 'it''s "a\\b"'"#, #"`WorkflowId`="it\'s \"a\\b\"";"#, "Customer = 'Müller & [Co]'",
            "Customer starts_with 'Mü'",
            "Note = 'DECLINED'", "ScheduledById = 'nightly'", "ExecutionStatus = 1 GROUP BY ExecutionStatus",
        ] {
            XCTAssertEqual(try store.list(filter), [1], filter)
        }
        for filter in [
            "ExecutionStatus = 'WORKFLOW_EXECUTION_STATUS_CONTINUED_AS_NEW'", "ExecutionDuration = '1h30m'",
            "ExecutionDuration = '01:30:00'",
            "ExecutionDuration = 5400000000000", "ExecutionDuration < '2d'", "CloseTime < '1970-01-02'",
            "HistoryLength = 2",
            "CloseTime = '1970-01-01T02:30:01+01:00'", "RootRunId = 'run-2'", "HistorySizeBytes > '3'",
        ] {
            XCTAssertEqual(try store.list(filter), [2], filter)
        }
    }

    func test_anUnregisteredAttributeHasTheTypeOfItsLiteral() throws {
        let store = try makeStore()
        store.scope.registered = [:]
        for (filter, runs) in [
            ("Weight = 2.5", [1]), ("Weight = '2.5'", [2]), ("Urgent = true", [1]), ("Urgent = 'true'", [1]),
            ("Note = 'declined'", [1]),
            ("Due < '2030-01-01T11:00:00Z'", [1]), ("Due STARTS_WITH '2030'", [1]), ("Planet = 'Mars'", []),
            ("Planet IS NULL", [1, 2]),
        ] as [(String, [UInt64])] {
            XCTAssertEqual(try store.list(filter), runs, filter)
        }
    }

    func test_mistakesAreRefusedInTemporalsWords() throws {
        let store = try makeStore()
        let (unsupported, invalid) = ("operation is not supported: ", "invalid expression: ")
        for (filter, start) in [
            ("WorkflowType = 'Greet' AND", "malformed SQL query: syntax error at position 54"),
            ("RunId = 'r' more", "malformed SQL query: syntax error at position 44 near 'more'"),
            ("(RunId = 'r'", "malformed SQL query"), ("RunId IN ()", "malformed SQL query"),
            ("RunId IS 'r'", "malformed SQL query"),
            ("RunId = 'r", "malformed SQL query: the quote ' is not closed"),
            (
                "WorkflowType LIKE 'Gr%'",
                unsupported + "operator 'LIKE' not supported for Keyword type search attribute 'WorkflowType'"
            ),
            ("RunId = 'r' ORDER BY StartTime ASC", unsupported + "'ORDER BY' clause"),
            ("LIMIT 5", unsupported + "'LIMIT' clause"),
            (
                "WorkflowType = Greet",
                unsupported
                    + "column name on the right side of comparison expression (did you forget to quote \"Greet\"?)"
            ),
            ("GROUP BY RunId", unsupported + "'GROUP BY'"), ("Tags > 'a'", unsupported + "operator '>'"),
            ("Note IN ('a')", unsupported + "operator 'IN'"),
            ("Size STARTS_WITH '1'", unsupported + "operator 'STARTS_WITH'"),
            ("StateTransitionCount > 0", unsupported + "Raftoral does not maintain"),
            ("BinaryChecksums = 'a'", unsupported + "Raftoral does not"),
            ("BuildIds > 'a'", unsupported + "operator '>'"),
            ("ExecutionStatus = 'runing'", invalid + "invalid ExecutionStatus value 'runing'"),
            ("ExecutionStatus = 9", invalid),
            ("StartTime > '2026-02-31T00:00:00Z'", invalid + "invalid StartTime value"), ("Size = 'many'", invalid),
            ("Paid = 1", invalid),
            ("ExecutionDuration > '1y'", invalid), ("ExecutionDuration > '999999999d'", invalid),
            ("WorkflowId = 5", invalid),
            ("1 = 1", invalid + "the left side"), ("Customer = NULL", invalid), ("Weight IN (1, 'a')", invalid),
        ] {
            XCTAssertEqual(String(reason(filter, store).prefix(start.count)), start, filter)
        }
    }

    func test_aMisspelledNameIsRefusedWithTheNameThatItResembles() throws {
        let store = try makeStore()
        for (name, meant) in [
            ("WorkflowID", "WorkflowId"), ("Custmer", "Customer"), ("Warehose", "Warehouse"), ("tags", "Tags"),
        ] {
            XCTAssertEqual(
                reason("\(name) = 'a'", store),
                "invalid search attribute: \(name) (did you mean \(meant)? If not, register \(name))")
        }
        store.start(ListedRun(attributes: ["Custmer": "\"a\""]))
        XCTAssertEqual(try store.list("Custmer = 'a'"), [4])
        store.scope.namespace = 1
        XCTAssertEqual(try store.list("Warehose = 'a'"), [], "the names of another namespace stay hidden")
    }

    func test_filtersAtTheLimitsRunAndLargerOnesAreRefused() throws {
        let store = try makeStore()
        func check(_ limit: Int, _ problem: String, _ filter: (Int) -> String) throws {
            XCTAssertEqual(try store.list(filter(limit)), [1], problem)
            XCTAssertEqual(try store.count(filter(limit)), [1: 1], problem)
            XCTAssertTrue(reason(filter(limit + 1), store).contains("more than \(limit) \(problem)"), problem)
        }
        for keyword in [" OR ", " AND "] {
            try check(FilterSyntax.comparisonCountMax, "comparisons") {
                [String](repeating: "Weight>1", count: $0).joined(separator: keyword)
            }
        }
        for term in [
            "Warehouse != 'true'", "Customer NOT IN ('a', 'b')", "NOT Weight BETWEEN 7 AND 8",
            "NOT Customer STARTS_WITH 'a'",
        ] {
            try check(FilterSyntax.levelCountMax, "levels of AND and OR") { count in
                (0..<count).reduce(term + " ") { "Weight > 1 \($1 % 2 == 0 ? "AND" : "OR") (\($0))" }
            }
        }
        try check(FilterSyntax.parenthesisCountMax, "levels of parentheses") {
            (0..<$0).reduce("Weight > 1") { text, _ in "(\(text)) OR Size = 1" }
        }
        try check(FilterSyntax.byteCountMax, "bytes") { count in
            let list = "Weight IN (2.5" + String(repeating: ",1", count: 8_000) + ")"
            return list + String(repeating: " ", count: count - list.utf8.count)
        }
        XCTAssertEqual(try store.list(String(repeating: "NOT ", count: 4_000) + "Weight > 1"), [1])
    }

    func test_filtersSelectWorkers() throws {
        var worker = Temporal.WorkerHeartbeat()
        worker.deploymentVersion = Temporal.WorkerDeploymentVersion(buildID: "7", deploymentName: "shop").encoded()
        (worker.taskQueue, worker.startTime) = ("orders", .init(seconds: 1_700_000_000))
        for (filter, holds) in [
            ("", true), ("TaskQueue = 'orders' AND StartTime > '2020-01-01T00:00:00Z'", true),
            ("TaskQueue STARTS_WITH 'x'", false),
            ("NOT (WorkerStatus = 'Running' OR TaskQueue < 'a')", false), ("HeartbeatTime IS NULL", true),
            ("DeploymentName = 'shop' AND BuildId = '7' AND Status = 'Running'", true), ("BuildId != '7'", false),
            ("SdkName IS NULL", true),
        ] {
            XCTAssertEqual(try Condition(workers: filter).holds(worker.matches), holds, filter)
        }
        XCTAssertThrowsError(try Condition(workers: "Other != 'a'"))
    }
}
