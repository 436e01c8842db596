import RaftoralBase
import RaftoralModel

/// The code of a class's methods.
///
/// A method gets the state as `inout`. So no step and no other task can change it: their closures cannot capture it.
public struct ObjectMethods<Object: DurableObject>: Sendable {
    private typealias Body = @Sendable (inout Object.State, ObjectContext<Object>) async throws -> Payload

    /// Each returns the method with these arguments, or throws if they do not fit.
    private var readers: [UTF8Key: @Sendable (Payload, ValueEncoder) throws -> Body] = [:]
    /// Why the class cannot be served. Nil: it can.
    private(set) var mistake: String?

    /// Gives the method its code.
    public mutating func on<Input: Codable, Output>(
        _ method: ObjectMethod<Object, Input, Output>,
        _ body: @escaping @Sendable (Input, inout Object.State, ObjectContext<Object>) async throws -> Output
    ) {
        add(method.name, body)
    }

    /// The same for a method without an input.
    public mutating func on<Output>(
        _ method: ObjectMethod<Object, Void, Output>,
        _ body: @escaping @Sendable (inout Object.State, ObjectContext<Object>) async throws -> Output
    ) {
        add(method.name) { (_: Void, state, context) in try await body(&state, context) }
    }

    private mutating func add<Input: Sendable, Output: Sendable>(
        _ name: String,
        _ body: @escaping @Sendable (Input, inout Object.State, ObjectContext<Object>) async throws -> Output
    ) {
        if readers[UTF8Key(name)] != nil { mistake = "has two methods \"\(name)\": give one of them another name" }
        readers[UTF8Key(name)] = { argument, values in
            let input = try values.decode(Input.self, argument)
            return { state, context in
                try context.stored(try await body(input, &state, context), as: "the call's result")
            }
        }
    }

    init(of object: Object) {
        object.define(&self)
        if let problem = ObjectID(className: Object.className, key: "key").problem {
            mistake = "cannot have this name, because \(problem)"
        } else if !Object.workflowType.isExactly(Object.className) || Object.taskQueue != WorkflowContext.swiftQueue {
            mistake = "declares a `workflowType` or a `taskQueue`: remove it, and name the class by `className`"
        } else if !Object.formerNames.isEmpty {
            mistake = "has `formerNames`, but its states belong to one name: give the former one as its `className`"
        } else if !Object.isStrict || Object.choice == .fail {
            mistake =
                "is always strict, and its steps pause: remove `isStrict` and `onMaxAttempts`, and let single steps fail"
        } else if let limit = Object.declaredLimit, limit.count != nil || limit.countPerKey != nil {
            mistake = "has a `runLimit`, but a call waits only for its key: limit the queue of its steps instead"
        } else {
            do { _ = try TypedState<Object>(nil) } catch {
                mistake = "cannot store its `initialState`: \(describe(error))"
            }
        }
    }

    /// Executes a call. What this code cannot take waits for other code, and keeps its key.
    /// - Parameter input: the name of the method.
    func serve(_ context: WorkflowContext, _ input: Payload) async throws -> Payload {
        let (id, body, stored) = try take(input, in: context)
        // A check of a call that waits for its key can only judge its method and its input.
        guard context.execution.value.run.objects.hasKey else { return .null }
        var state = stored.value
        let before = try JSON.encode(state, datesAsText: true)
        let result = try await body(&state, ObjectContext(context, key: id.key))
        let after = try context.stored(state, as: "the state")
        let execution = context.execution.value
        let cleared = execution.objects.clearedState
        guard after != cleared ?? before else { return result }
        let whole = stored.payload(of: state, encoded: after, keepsUnknown: cleared == nil)
        if let problem = ObjectID.problem(withStateByteCount: whole.list.count) {
            throw WorkflowFailure("the state of '\(id.text)' \(problem)")
        }
        execution.objects.newState = whole
        return result
    }

    private func take(_ input: Payload, in context: WorkflowContext) throws -> (ObjectID, Body, TypedState<Object>) {
        let execution = context.execution.value
        let given = execution.run.objects
        guard given.hasKey || execution.isCheck,
            let id = ObjectID.text(ofCall: context.workflowID).flatMap(ObjectID.init)
        else {
            throw execution.refuseInput(
                "\"\(Object.className)\" is a class of objects, and this run is no call of a method")
        }
        func plain(_ stored: Payload, _ owner: String) throws -> Payload {
            guard let payload = execution.decoded(stored, of: owner) else { throw CancellationError() }
            return payload.data.isEmpty ? .null : payload
        }
        func fitting<Value>(_ subject: String, _ read: () throws -> Value) throws -> Value {
            do { return try read() } catch {
                throw execution.refuseInput("\(subject): \(execution.concealed(JSON.explain(error)))")
            }
        }
        let name = try fitting("the input names no method") { try JSON.decode(String.self, input) }
        let title = "\(Object.className).\(shortened(name))"
        guard let reader = readers[UTF8Key(name)] else { throw execution.refuseInput("there is no method \(title)") }
        guard given.arguments.count <= 1 else {
            throw execution.refuseInput(
                "\(title) takes one input at most, and has got \(given.arguments.count) arguments")
        }
        let argument = try plain(execution.objects.loadedArgument.take() ?? given.arguments.first ?? .null, "the input")
        let body = try fitting("the input does not fit \(title)") { try reader(argument, context.values) }
        let state = try given.state.map { try plain($0, "the state") }
        let subject = "the state does not fit \(Object.className) ('raftoral object correct' changes it)"
        return (id, body, try fitting(subject) { try TypedState(state, losesNothing: true) })
    }
}

extension DurableObject {
    /// And why no node may start with it, or nil.
    var definition: (WorkflowDefinition, conflict: String?) {
        let methods = ObjectMethods(of: self)
        let definition = WorkflowDefinition(
            body: { try await methods.serve($0, $1) }, errors: TypedErrors(Failure.self), swiftType: Self.self)
        return (definition, methods.mistake.map { "the class \"\(Self.className)\" \($0)" })
    }
}

extension RunExecution {
    /// False: the run is no call whose argument is in a store. Otherwise `begin` hears whether that has come.
    func loadsArgument(then begin: @escaping (Bool) -> Void) -> Bool {
        guard let argument = run.objects.arguments.first, isInStore(argument) else { return false }
        load(argument) { [self] outcome in
            objects.loadedArgument = try? outcome?.get()
            begin(objects.loadedArgument != nil)
        }
        return true
    }
}
