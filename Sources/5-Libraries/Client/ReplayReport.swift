import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// What other code could not continue or read in a cluster, and what else its deployment would change.
///
/// ```swift
/// let report = try await cluster.checkReplay(with: Order(), Account())
/// for notice in report.notices { print("note: \(notice)") }
/// for divergence in report.divergences { print("error: \(divergence)") }
/// exit(report.divergences.isEmpty ? 0 : 1)
/// ```
public struct ReplayReport: Sendable {
    /// A run, a state or a schedule that the code could not take. Deploy only code that has none.
    public struct Divergence: Sendable, CustomStringConvertible {
        /// What the code could not take.
        public enum Subject: Equatable, Sendable {
            /// The run that `workflowID` names would stall.
            case run
            /// The next call of this key would wait for other code.
            case state(key: String)
            /// So many further states of the class do not fit. The report names only the first 100 keys of a class.
            case furtherStates(count: Int)
            /// The runs of this schedule would wait for other code.
            case schedule(id: String)
        }

        /// Whether it is a run, a state or a schedule.
        public var subject: Subject = .run
        /// Empty unless the subject is a run.
        public var workflowID: String = ""
        /// Nil unless the subject is a run.
        public var runID: RunID?
        /// Empty unless the subject is a run.
        public var runUUID: String = ""
        /// The workflow's type, or the name of the class.
        public var type: String
        /// The version of the run, or else the highest one that the code has. It is 0 if the code has none.
        public var version: UInt32
        /// What does not fit, for people.
        public var reason: String

        public var description: String {
            switch subject {
            case .run: "\(workflowID) (\(type) v\(version)): \(reason)"
            case .state(let key): "the key \"\(key)\" (\(type) v\(version)): \(reason)"
            case .furtherStates: "\(type) v\(version): \(reason)"
            case .schedule(let id): "the schedule \"\(id)\" (\(type)): \(reason)"
            }
        }
    }

    /// Something that stalls no run, but may not be what you have meant.
    public struct Notice: Sendable, CustomStringConvertible {
        /// What the notice is about.
        public enum Subject: Equatable, Sendable {
            /// The code gives an open wait of this run another length.
            case changedWait(workflowID: String)
            /// The code lacks a class that has so many states. `firstKeys` has up to 10 of their keys.
            case missingClass(stateCount: Int, firstKeys: [String])
        }

        /// Whether it is a wait or a class.
        public var subject: Subject
        /// The workflow's type, or the name of the class.
        public var type: String
        /// What has changed, for people.
        public var reason: String

        public var description: String {
            switch subject {
            case .changedWait(let workflowID): "\(workflowID) (\(type)): \(reason)"
            case .missingClass: "\(type): \(reason)"
            }
        }
    }

    /// The number of runs that were replayed.
    public internal(set) var checkedCount = 0
    /// The number of states that were read.
    public internal(set) var checkedStateCount = 0
    /// The number of schedules of Swift workflows that were read.
    public internal(set) var checkedScheduleCount = 0
    /// The runs come first, then the states, and then the schedules.
    public internal(set) var divergences: [Divergence] = []
    /// These do not speak against a deployment, so leave them out of your exit code.
    public internal(set) var notices: [Notice] = []
}
