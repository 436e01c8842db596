/// A class of objects, as its callers know it. An object is a durable state with a key, which runs one call at a time.
///
/// Conform to `DurableObject` to define a class in Swift. Conform to this protocol alone for one of Python or TypeScript:
///
/// ```swift
/// enum Account: ObjectClass {
///     static let taskQueue = "bank"
///     static let initialState = Balance()
///     static let add = Method<Int, Int>("add")
/// }
/// ```
public protocol ObjectClass: SendableMetatype {
    associatedtype State: Codable & Sendable
    /// Errors of its methods that callers tell apart. They arrive as they were thrown, and all others as text.
    associatedtype Failure: Error & Codable = Never

    /// Identifies the states in the whole namespace. The name of the type, unless said otherwise. It has no `/`.
    static var className: String { get }
    /// The queue of the app that runs its methods. A class in Swift has none to declare.
    static var taskQueue: String { get }
    /// The state of a new key, and the defaults of new properties. It has to be the same in each process.
    static var initialState: State { get }
    /// Former properties of the state. The next change of a key deletes them. Others that the type lacks stay stored.
    static var retiredProperties: [String] { get }
}

extension ObjectClass {
    public typealias Method<Input: Sendable, Output: Sendable> = ObjectMethod<Self, Input, Output>

    public static var className: String { "\(Self.self)" }
    public static var retiredProperties: [String] { [] }

    /// The version of its code that calls begin with. 0: workers of an SDK run it.
    package static var codeVersion: UInt32 { (self as? any DurableObject.Type)?.ownVersion ?? 0 }
}

/// A class of objects whose methods are Swift code. Register it as you do a `Workflow`.
///
/// ```swift
/// struct Account: DurableObject {
///     static let initialState = Balance()
///     static let add = Method<Int, Int>("add")
///
///     func define(_ methods: inout Methods) {
///         methods.on(Self.add) { cents, state, context in
///             state.cents += cents
///             return state.cents
///         }
///     }
/// }
/// ```
///
/// A method is workflow code. It is always strict, and its steps pause after their last attempt unless they choose to fail. Its state
/// and its result are stored together: a call that throws, or is terminated, changes no state.
public protocol DurableObject: ObjectClass, Workflow where Input == Never, Output == Never {
    /// Gives each method its code. It is called once, when the class is registered.
    func define(_ methods: inout ObjectMethods<Self>)
}

extension DurableObject {
    public typealias Methods = ObjectMethods<Self>

    public static var taskQueue: String { WorkflowContext.swiftQueue }
    public static var workflowType: String { className }
    fileprivate static var ownVersion: UInt32 { version }

    /// Nobody can call this: a class runs only its methods.
    public func run(_ input: Never, _ context: TypedWorkflowContext<Self>) async throws -> Never {}
}

/// A method of a class. Declare it once, for its code and for its callers:
///
/// ```swift
/// static let add = Method<Int, Int>("add")
/// ```
///
/// `Input` is `Codable` or `Void`. For a method of Python or TypeScript with several parameters, it is a tuple.
public struct ObjectMethod<Class: ObjectClass, Input: Sendable, Output: Sendable>: Sendable {
    public let name: String

    public init(_ name: String) where Output: Codable { self.name = name }
    public init(_ name: String) where Output == Void { self.name = name }
}

/// The context of a method. The bodies of its steps run on other threads than the event loop, as those of a `Workflow` do.
public final class ObjectContext<Object: DurableObject>: WorkflowContext, @unchecked Sendable {
    /// The key of the object that the call holds.
    public let key: String

    init(_ context: WorkflowContext, key: String) {
        self.key = key
        super.init(context, bodyExecutor: .threadPool)
    }

    /// Sets the state to that of a new key. The end of the call then deletes it, unless the method changes it again.
    ///
    /// Delayed calls of the key still run, so cancel them first.
    public func clear(_ state: inout Object.State) throws {
        try requireOwnTask()
        state = try TypedState<Object>(nil).value
        execution.value.objects.clearedState = try JSON.encode(state, datesAsText: true)
    }
}
