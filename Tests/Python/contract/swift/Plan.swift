import Foundation

/// One operation of a program. README.md describes the fields of each.
struct Operation: Decodable, Sendable {
    enum Kind: String, Decodable {
        case step, pair, sleep, receive, poll, fail, all, race, loop, `catch`, finally, saga, child, call, patch
        case `continue`
    }

    /// The condition that a stall's message has printed for a step.
    struct Condition: Decodable, Sendable {
        var patch: String
        var step: String
        var hasID: Bool
        var unless: String?
    }

    var op: Kind
    var label: String
    var name: String?
    var prefix: String?
    var formerNames: [String]?
    var condition: Condition?
    var does: String?
    var count: Int?
    var ms: Int?
    var attempts: UInt32?
    var afterwards: String?
    var backoff: Int?
    var timeout: Int?
    var undo: Bool?
    var form: String?
    var swallows: Bool?
    var detached: Bool?
    var again: String?
    var body: [Operation]?
    var otherwise: [Operation]?
    var cleanup: [Operation]?
    var branches: [[Operation]]?

    var duration: Duration { .milliseconds(ms ?? 0) }
}

/// The programs of a round. Each version of a case has the bodies of its runs, by their labels.
struct Plan: Decodable, Sendable {
    struct Case: Decodable, Sendable {
        var isFed: Bool
        var old: [String: [Operation]]
        var new: [String: [Operation]]
        var mended: [String: [Operation]]

        subscript(version: String) -> [String: [Operation]] { version == "old" ? old : version == "new" ? new : mended }
    }

    var cases: [String: Case]
}

/// The input of a run.
struct Request: Codable, Equatable, Sendable {
    var `case`: String
    var body: String
    var suffix: String
    var seen: [String: String]
}
