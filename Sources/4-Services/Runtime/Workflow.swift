import RaftoralBase
import RaftoralModel

/// A workflow as a type: whoever starts it knows its input, its result and its errors.
///
/// ```swift
/// struct Greeting: Workflow {
///     let translator: Translator
///
///     func run(_ name: String, _ context: Context<Self>) async throws -> String {
///         try await context.step("translate") { try await translator.greeting(for: name) }
///     }
/// }
/// ```
///
/// What it needs is handed to its initializer. `run` has to take the same way whenever it is replayed: everything that could differ
/// belongs into steps of the context.
public protocol Workflow: Sendable, _IntegerVersion {
    /// `Codable`, or `Void`.
    associatedtype Input: Sendable
    /// `Codable`, or `Void`.
    associatedtype Output: Sendable
    /// Errors of `run` and its steps that callers tell apart. They arrive as they were thrown, and a step that throws one is not tried
    /// again: it is an answer, like a declined card. All other errors are tried again, and arrive as text.
    associatedtype Failure: Error & Codable = Never
    /// What the run reports while it continues: `Context.report`.
    associatedtype Progress: Codable & Sendable = Never
    /// The type of `onMaxAttempts`, which Swift infers. A fixed one would pass over a declaration of any other type.
    // swift-format-ignore: TypeNamesShouldBeCapitalized
    associatedtype _OnMaxAttempts = OnMaxAttempts?
    /// The type of `runLimit`, likewise.
    // swift-format-ignore: TypeNamesShouldBeCapitalized
    associatedtype _RunLimit = WorkflowLimit

    /// By which the cluster knows it. The name of the type, unless said otherwise.
    static var workflowType: String { get }
    /// The names that it had in earlier code: `static let formerNames = ["Purchase"]`. It serves the runs, callers and schedules of
    /// these names, too. Its `schedule` stays under the first one, and its `runLimit` counts for each name.
    static var formerNames: [String] { get }
    /// From 1. Runs continue with the version that they began with: keep it registered, and give changed steps a new one.
    static var version: UInt32 { get }
    /// What becomes of its steps and activities when their attempts are used up, unless their retry policies say so:
    /// `static let onMaxAttempts = OnMaxAttempts.fail`. Without it, they pause.
    static var onMaxAttempts: _OnMaxAttempts { get }
    /// True unless you declare `static let isStrict = false`, which accepts two things that are right only in some programs:
    ///
    /// - A step, activity, side effect or random number that a run repeats without an id. It then goes by its position.
    /// - A value that differs from its decoded copy.
    ///
    /// A run keeps the choice with which it has made its first record.
    static var isStrict: Bool { get }
    /// How many of its runs execute at a time: `static let runLimit = WorkflowLimit(50, perKey: 2)`. Without it, any number.
    static var runLimit: _RunLimit { get }
    /// What limits and rates tell its runs apart by: `static let runKey = WorkflowKey<Job> { $0.customer }`. Without it, a child
    /// has the key of its parent.
    static var runKey: WorkflowKey<Input> { get }
    /// When the cluster starts it: `static let schedule = WorkflowSchedule.cron("0 9 * * *", overlap: .wait)`.
    /// It must have no input.
    static var schedule: WorkflowSchedule { get }
    /// The queues that its steps name.
    static var stepQueues: [StepQueue] { get }

    func run(_ input: Input, _ context: TypedWorkflowContext<Self>) async throws -> Output

    /// No constraint can say these two. Do not implement them: make the type `Codable`.
    static var _inputIsCodableOrVoid: Bool { get }
    static var _outputIsCodableOrVoid: Bool { get }
}

extension Workflow {
    // Names for use within workflows, which collide with nothing elsewhere.
    public typealias Context<W: Workflow> = TypedWorkflowContext<W>
    public typealias Signal<Value: Codable & Sendable> = WorkflowSignal<Value>
    public typealias Query<Value: Codable & Sendable> = QueryDefinition<Value>
    public typealias Update<Input: Codable & Sendable, Output: Codable & Sendable> = UpdateDefinition<Input, Output>

    public static var workflowType: String { "\(Self.self)" }
    public static var formerNames: [String] { [] }
    public static var version: UInt32 { UInt32(clamping: integerVersion) }
    public static var onMaxAttempts: OnMaxAttempts? { nil }
    public static var isStrict: Bool { Strictness.standard }
}

extension Workflow {
    /// Within this protocol, the name alone could also mean the default.
    static var choice: OnMaxAttempts? { (onMaxAttempts as _OnMaxAttempts) as? OnMaxAttempts }

    static var mistakeInChoice: String? {
        if _OnMaxAttempts.self == OnMaxAttempts.self || _OnMaxAttempts.self == OnMaxAttempts?.self { return nil }
        return "onMaxAttempts of workflow \"\(workflowType)\" has the type \(_OnMaxAttempts.self): "
            + "write `static let onMaxAttempts = OnMaxAttempts.fail`, or give the property another name"
    }
}

/// Whether the new runs of a workflow are strict.
struct Strictness: Sendable {
    /// What a workflow gets that declares nothing. It is changed only to find out whether a workflow does.
    @TaskLocal static var standard = true

    /// Nil: the workflow declares nothing.
    private let declared: Bool?

    init(declared: Bool?) { self.declared = declared }

    init<W: Workflow>(of _: W.Type) {
        let withoutDefault = Self.$standard.withValue(false) { W.isStrict }
        declared = withoutDefault == W.isStrict ? withoutDefault : nil
    }

    func holds(in format: RunFormat) -> Bool { format.namesCalls && (declared ?? format.isStrictByDefault) }
}

/// Makes `static let version = 2` set the version of a `Workflow`, although Swift gives it the type `Int`.
// swift-format-ignore: TypeNamesShouldBeCapitalized
public protocol _IntegerVersion {
    static var version: Int { get }
}

extension _IntegerVersion {
    @_disfavoredOverload public static var version: Int { 1 }
    fileprivate static var integerVersion: Int { version }
}

/// The context of a workflow that is a type. The bodies of its steps run on other threads than the event loop, so that they may block,
/// unless they are given to the loop.
public final class TypedWorkflowContext<W: Workflow>: WorkflowContext, @unchecked Sendable {
    init(_ context: WorkflowContext) { super.init(context, bodyExecutor: .threadPool) }

    /// Records how far the run has come. Clients follow it by `StartedWorkflow.progress`, or by queries named `progress`.
    @concurrent
    public func report(_ progress: W.Progress) async throws {
        _ = try await record(variable: WorkflowRun.progressKey, progress, isPublished: true)
    }
}

/// Something that a run can be told while it continues. Declare it once, for those who send it and for the workflow that waits for it:
///
/// ```swift
/// static let approval = Signal<Approval>("approval")
/// ```
public struct WorkflowSignal<Value: Codable & Sendable>: Sendable {
    public let name: String
    public init(_ name: String) { self.name = name }
}

/// Records errors of one type as they are.
struct TypedErrors: Sendable {
    private let encoding: @Sendable (any Error) -> Payload?
    private let decoding: @Sendable (Payload) -> (any Error)?
    /// Why an error of the type would not come back as it is.
    let flaw: @Sendable (any Error) -> UnstorableValue?

    init<Failure: Error & Codable>(_ type: Failure.Type) {
        encoding = { error in (error as? Failure).flatMap { try? JSON.encode($0) } }
        decoding = { try? JSON.decode(type, $0) }
        flaw = { error in
            guard let failure = error as? Failure else { return nil }
            do throws(UnstorableValue) { _ = try ValueEncoder.encodeExactly(failure) } catch { return error }
            return nil
        }
    }

    /// Nil for errors of other types.
    func encode(_ error: any Error) -> Payload? { encoding(error) }
    func decode(_ payload: Payload) -> (any Error)? { decoding(payload) }
}
