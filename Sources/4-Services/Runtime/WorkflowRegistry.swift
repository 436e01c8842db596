import RaftoralBase
import RaftoralTelemetry

/// One version of one type of workflow.
struct WorkflowDefinition: Sendable {
    var body: @Sendable (WorkflowContext, Payload) async throws -> Payload
    /// Errors of this type are recorded as they are, and not as text alone.
    var errors: TypedErrors?
    /// For the steps that make no choice of their own.
    var onMaxAttempts: OnMaxAttempts?
    /// Why its choice or its limit cannot be read. Nil: it can.
    var mistake: String?
    var strictness = Strictness(declared: nil)
    /// Nil for a function.
    var swiftType: (any Workflow.Type)?
    /// Decodes an input without a run, for the check of a schedule. Nil for a class of objects.
    var inputReader: InputReader?
}

/// The workflows that a node can execute.
public struct WorkflowRegistry: Sendable {
    private var definitions: [String: [UInt32: WorkflowDefinition]] = [:]

    /// Transforms all values that the workflows receive and record. Nil: they are stored as JSON.
    public var codec: (any PayloadCodec)?
    /// Keeps the values over 128 KiB. Nil: all values are in the history, and have to fit its limit.
    public var store: (any PayloadStore)?

    /// Wraps each attempt of a step. The first is the outermost.
    public var middleware: [any StepMiddleware] = []
    /// In a test: what runs in place of the steps of these names.
    package var replacements: [String: StepReplacement] = [:]

    /// Takes the lines of `WorkflowContext.log`.
    private(set) var logger = RaftoralLogger.silent

    /// Nil: nothing remembers a run that stops the node.
    package var fatalRuns: FatalRuns?
    /// Names the application whose limits, rates and schedules these workflows declare. Keep it through all deploys, and give it
    /// to no other application or task queue of the namespace. Nil: they declare none.
    public var app: String?
    var declarations = AppDeclarations()

    private var typeConflict: String?
    /// Why no node or worker may start with these workflows. Nil: it may.
    package var conflict: String? { typeConflict ?? mistakeInDeclarations }

    public init() {}

    package func logging(to logger: RaftoralLogger) -> WorkflowRegistry {
        var registry = self
        registry.logger = logger
        return registry
    }

    /// Registers an async function as a workflow. Input and output travel as JSON. Registering the same type and
    /// version again replaces the function.
    ///
    /// The function has to take the same way whenever it is replayed: everything that could differ (clocks, random
    /// numbers, what other systems say) belongs into steps and side effects of the context. It may run its own steps
    /// in parallel by `async let` and task groups. Throwing ends the run as failed.
    ///
    /// - Parameters:
    ///   - isStrict: as `Workflow.isStrict`. Nil: the default, which is true.
    ///   - onMaxAttempts: as `Workflow.onMaxAttempts`.
    public mutating func register<Input: Codable & Sendable, Output: Codable & Sendable>(
        _ type: String, version: UInt32 = 1, isStrict: Bool? = nil, onMaxAttempts: OnMaxAttempts = .pause,
        _ body: @escaping @Sendable (WorkflowContext, Input) async throws -> Output
    ) {
        register(type, version, isStrict, onMaxAttempts, InputReader(Input.self)) { context, input in
            try context.stored(try await body(context, try context.input(input)), as: "the run's result")
        }
    }

    /// As `register`, for functions without a result: the run's result is `null`.
    public mutating func register<Input: Codable & Sendable>(
        _ type: String, version: UInt32 = 1, isStrict: Bool? = nil, onMaxAttempts: OnMaxAttempts = .pause,
        _ body: @escaping @Sendable (WorkflowContext, Input) async throws -> Void
    ) {
        register(type, version, isStrict, onMaxAttempts, InputReader(Input.self)) { context, input in
            try await body(context, try context.input(input))
            return .null
        }
    }

    /// As `register`, for functions without an input.
    public mutating func register<Output: Codable & Sendable>(
        _ type: String, version: UInt32 = 1, isStrict: Bool? = nil, onMaxAttempts: OnMaxAttempts = .pause,
        _ body: @escaping @Sendable (WorkflowContext) async throws -> Output
    ) {
        register(type, version, isStrict, onMaxAttempts, InputReader(Void.self)) { context, input in
            let _: Void = try context.input(input)
            return try context.stored(try await body(context), as: "the run's result")
        }
    }

    /// As `register`, for functions without an input and a result.
    public mutating func register(
        _ type: String, version: UInt32 = 1, isStrict: Bool? = nil, onMaxAttempts: OnMaxAttempts = .pause,
        _ body: @escaping @Sendable (WorkflowContext) async throws -> Void
    ) {
        register(type, version, isStrict, onMaxAttempts, InputReader(Void.self)) { context, input in
            let _: Void = try context.input(input)
            try await body(context)
            return .null
        }
    }

    /// Registers a workflow that is a type, or a class of objects. A node does not start with two different types of one name and version.
    public mutating func register<W: Workflow>(_ workflow: W) {
        for type in [W.workflowType] + W.formerNames { register(workflow, as: type) }
        declarations.add(W.self)
        if W.self != ChildBatch.self { register(ChildBatch()) }
    }

    private mutating func register<W: Workflow>(_ workflow: W, as type: String) {
        let version = W.version
        if let other = definitions[type]?[version]?.swiftType, other != W.self {
            typeConflict =
                "\(String(reflecting: other)) and \(String(reflecting: W.self)) are both registered as workflow \"\(type)\" "
                + "version \(version): give one of them another `workflowType` or `version`"
        }
        if let (definition, mistake) = (workflow as? any DurableObject)?.definition {
            definitions[type, default: [:]][version] = definition
            typeConflict = mistake ?? typeConflict
            return
        }
        definitions[type, default: [:]][version] = WorkflowDefinition(
            body: { context, input in
                let output = try await workflow.run(try context.input(input), TypedWorkflowContext<W>(context))
                return try context.stored(output, as: "the run's result")
            },
            errors: TypedErrors(W.Failure.self), onMaxAttempts: W.choice,
            mistake: W.mistakeInChoice ?? W.mistakeInLimit,
            strictness: Strictness(of: W.self),
            swiftType: W.self, inputReader: InputReader(W.Input.self))
    }

    public var types: [String] { definitions.keys.ordered().filter { $0 != ChildBatch.workflowType } }

    public func contains(_ type: String, version: UInt32) -> Bool {
        definitions[type]?[version] != nil
    }

    /// The highest version that is registered; nil when the type is not.
    public func highestVersion(of type: String) -> UInt32? { definitions[type]?.keys.max() }

    package func versions(of type: String) -> [UInt32] { definitions[type]?.keys.ordered() ?? [] }

    func definition(type: String, version: UInt32) -> WorkflowDefinition? { definitions[type]?[version] }

    private mutating func register(
        _ type: String, _ version: UInt32, _ isStrict: Bool?, _ onMaxAttempts: OnMaxAttempts, _ reader: InputReader,
        _ body: @escaping @Sendable (WorkflowContext, Payload) async throws -> Payload
    ) {
        definitions[type, default: [:]][version] = WorkflowDefinition(
            body: body, onMaxAttempts: onMaxAttempts, strictness: Strictness(declared: isStrict), inputReader: reader)
    }
}
