import RaftoralSimulator
import RaftoralTemporalMessages

/// The runs of `RunListDrill`, and what docs/reference/lists.md says of filters on them. A digit stands for the run at that position.
enum RunListCases {
    /// Run 7 continues run 6, and has a long delay.
    static let statuses: [Temporal.WorkflowExecutionStatus] = [
        .running, .paused, .completed, .failed, .canceled, .terminated, .continuedAsNew,
    ]

    /// The JSON values of the first runs, with `'` for the quotation mark and a backtick for the apostrophe.
    static let attributes: [(name: String, type: Temporal.IndexedValueType, values: [String])] = [
        ("Color", .keyword, ["'red'", "'redder'", "'Red'", "'it`s'", "null", "'r_d'"]),
        ("Amount", .int, ["-2", "10", "9", "0", "9"]),
        ("Ratio", .double, ["1.5", "-1.5", "null", "2", "10.25"]),
        ("Urgent", .bool, ["true", "false", "true"]),
        ("Tags", .keywordList, ["['a','b']", "['b','c']", "[]", "['ab']"]),
        ("Note", .text, ["'Quick brown fox'", "'lazy dog, 42'", "'quickly'"]),
        ("Due", .datetime, ["'2026-01-31T00:00:00Z'", "'2026-01-31T01:00:00+02:00'", "'2026-01-31T00:00:00.5Z'"]),
        ("Free name", .unspecified, ["7", "'seven'", "true", "'2026-01-31T02:00:00+02:00'"]),
    ]

    static let filters: KeyValuePairs<String, String> = [
        "": "01234567", "Color = 'red'": "0", "Color <> \"red\"": "1235", "Color = 'it''s'": "3",
        "Color = 'it\\'s'": "3",
        "Color IN ('Red', 'redder')": "12", "Color not in ('Red', 'redder')": "035", "Color IS NULL": "467",
        "Color STARTS_WITH 'red'": "01", "Color NOT STARTS_WITH 'r_'": "0123", "Color > 'red'": "1",
        "Color = 'stale'": "",
        "Amount < 9": "03", "Amount <= 9": "0234", "Amount > 9": "1", "Amount >= 9": "124", "Amount = -2": "0",
        "Amount BETWEEN 0 AND 9": "234", "Amount NOT BETWEEN 0 AND 9": "01", "NOT Amount < 9": "124",
        "Ratio = 2.0": "3", "Ratio > -1.5": "034", "Ratio IS NOT NULL": "0134", "Urgent = false": "1",
        "Urgent != false": "02",
        "Tags = 'b'": "01", "Tags != 'a'": "1234567", "Tags IN ('a', 'b', 'ab')": "013",
        "Tags NOT IN ('c', 'ab')": "024567",
        "Tags IS NULL": "24567", "Tags = 'a' AND Tags = 'b'": "0", "Note = 'QUICK 42'": "01",
        "Note != 'dog'": "0234567",
        "Due = '2026-01-31'": "0", "Due < '2026-01-30T19:00:00-05:00'": "1", "Due > 1769817600000000000": "2",
        "`Free name` = 7": "0", "`Free name` = 'seven'": "1", "`Free name` = true": "2",
        "`Free name` = '2026-01-31T00:00:00Z'": "3",
        "Amount = 10 OR Amount = 9 AND Urgent = true": "12", "(Amount = 10 or Amount = 9) and Urgent = true": "2",
        "NOT (Amount = 9 OR Color = 'red')": "13", "NOT (Amount = 9 AND Urgent = true)": "013",
        "Amount = 9 OR TaskQueue = 'queue-run-5'": "245", "Urgent = true OR WorkflowId IN ('run-2', 'run-6')": "0267",
        "ExecutionStatus = 'Running'": "07", "ExecutionStatus = 'Paused'": "1",
        "ExecutionStatus != 'Running'": "123456",
        "ExecutionStatus IN ('cancelled', 'continued-as_new')": "46",
        "ExecutionStatus NOT IN ('Paused', 'Failed')": "024567",
        "WorkflowId STARTS_WITH 'run-3'": "3", "WorkflowType = 'type-run-6'": "67",
        "WorkflowType != 'type-run-1'": "0234567",
        "RaftoralHasSuccessor = true": "6", "RaftoralHasSuccessor = false": "0123457",
        "TemporalPauseInfo = 'Workflow:run-1'": "1",
        "CloseTime IS NULL": "017", "CloseTime > '9000-01-01'": "017", "ExecutionDuration < '1h30m'": "23456",
        "ParentWorkflowId IS NOT NULL": "", "RootWorkflowId = 'run-4'": "4", "Unheard IS NULL": "01234567",
    ]

    static let invalidFilters = [
        "Amount = 1 ORDER BY StartTime", "Amount = 1 LIMIT 1", "Color LIKE 'r%'", "Amount = 'many'", "Color = 1",
        "Urgent > false",
        "Note IN ('a')", "Tags < 'a'", "Amount STARTS_WITH '1'", "StateTransitionCount = 1",
        "ExecutionStatus = 'Asleep'",
        "(Amount = 1", "WorkflowTipe = 'a'",
    ]
}
