import RaftoralAuditor
import RaftoralBase
import RaftoralRuntime

/// The class of `ObjectCode` in Swift. The input of each method is the delay that its caller has asked for.
struct SwiftCounter: DurableObject {
    private struct Overdrawn: Error {}

    static let className = ObjectCode.className
    static let initialState = ""

    let effects: SideEffects

    static func register(in registry: inout WorkflowRegistry, _ effects: SideEffects) {
        registry.register(SwiftCounter(effects: effects))
        registry.register(ObjectCode.callerType, makeCalls)
    }

    func define(_ methods: inout Methods) {
        for method in ObjectCode.Method.allCases {
            methods.on(Method<Int, String>(method.rawValue)) { _, state, context in
                try await prepare(method, context)
                let value = String(ObjectNotes.value(after: "\"\(state)\"", by: context.runUUID).dropFirst().dropLast())
                if method == .wipe { try context.clear(&state) } else if method != .peek { state = value }
                if method == .overdraw { throw Overdrawn() }
                effects.onOffer(context.runUUID, ObjectCode.object(context.key).text, method == .wipe)
                return value
            }
        }
    }

    private func prepare(_ method: ObjectCode.Method, _ context: ObjectContext<Self>) async throws {
        switch method {
        case .addSlowly, .balk:
            let notifier = try await context.step("notify") { [effects] in
                effects.beginAttempt()
                try await context.pause(for: .milliseconds(40))
                return context.runUUID
            }
            guard method == .balk else { return }
            // A reset to this step keeps the one before, and so lets the call complete.
            try await context.step("check") {}
            if notifier == context.runUUID { throw Overdrawn() }
        case .addLater: try await context.sleep(for: .milliseconds(300))
        case .forward:
            guard let next = ObjectCode.keys.drop(while: { $0 != context.key }).dropFirst().first else { return }
            let id = ObjectCode.object(next).workflowID(ofCall: context.workflowID)
            try await Self.call(id, ObjectCode.Method.addLater.rawValue, .awaited, context)
        case .remind:
            try await Self.call(context.workflowID + "-next", ObjectCode.Method.add.rawValue, .started, context)
        // Swift cannot garble a state.
        case .add, .peek, .wipe, .overdraw, .garble: return
        }
    }

    /// - Parameter input: a style, an id and a method for each call.
    @Sendable private static func makeCalls(_ context: WorkflowContext, _ input: String) async throws {
        let words = input.split(separator: " ").map(String.init)
        for place in stride(from: 0, to: words.count - 2, by: 3) {
            try await call(words[place + 1], words[place + 2], .init(rawValue: words[place]) ?? .awaited, context)
        }
        _ = try await context.read(Self.self, key: ObjectCode.keys[0])
    }

    /// The failure of a call does not concern its caller.
    private static func call(_ id: String, _ name: String, _ style: ObjectCode.Style, _ context: WorkflowContext)
        async throws
    {
        let method = Method<Int, String>(name)
        let key = ObjectID.text(ofCall: id).flatMap(ObjectID.init)?.key ?? ""
        do {
            switch style {
            case .awaited: try await context.call(method, key: key, 0, id: id)
            case .started: try await context.startCall(method, key: key, 0, id: id)
            case .postponed:
                var options = StartOptions()
                options.delay = .milliseconds(ObjectCode.delayMilliseconds)
                try await context.startCall(
                    method, key: key, Int(ObjectCode.delayMilliseconds), id: id, options: options)
            case .undoing:
                try await context.saga { saga in
                    try saga.undoCall(method, key: key, 0, id: id)
                    throw Overdrawn()
                }
            }
        } catch  where error is StepFailed || error is Overdrawn || error is CompensationFailed {}
    }
}
