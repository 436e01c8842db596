import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTelemetry
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Makes limits, rates and schedules follow the code. Each call of a worker compares its code with the cluster, and proposes an entry
/// for each difference that may be removed now. A call that finds none writes nothing.
package final class DeclarationCalls: FeatureCalls {
    /// Apps whose workers the leader of a group follows.
    static let appCountMax = 10_000

    private struct AppKey: Hashable {
        let namespace: Namespace.Number
        let name: UTF8Key
    }

    private typealias Step = (command: ExecutionCommand.ChangeDeclaration, news: String?)

    private let workflows: Workflows
    private var apps: [AppKey: AppWorkers] = [:]
    private var schedules: Schedules? { workflows.engine[Schedules.self] }
    private var now: Nanoseconds { workflows.node.clock.now }

    private init(_ workflows: Workflows) { self.workflows = workflows }

    package static func start(in workflows: Workflows, _ router: Router) {
        let calls = DeclarationCalls(workflows)
        router.serve(calls.declare)
        router.serve(calls.liftOverride)
    }

    func liftOverride(_ call: any ServiceCall, _ request: LiftOverrideRequest) {
        workflows.read(request.namespaceName, for: call) { [self] namespace in
            guard var declaration = namespace.declaration(request.name), !declaration.app.isEmpty else {
                let name = request.name.shortened(to: 200)
                return call.fail(.notFound, "no app has declared '\(name)': take the name from 'raftoral status'")
            }
            declaration.isOverridden = false
            workflows.group.propose(.changeDeclaration(declaration: declaration), in: namespace.name) { result in
                if case .success(.refused(.outdated)) = result {
                    return call.fail(.unavailable, "'\(request.name)' was changed at the same time: try again")
                }
                if call.succeeded(result) != nil { call.respond(LiftOverrideResponse()) }
            }
        }
    }

    func declare(_ call: any ServiceCall, _ request: DeclareRequest) {
        let names = [request.identity, request.workerKey] + request.stepQueues
        let problem =
            Validation.queue(request.app) ?? names.compactMap { Validation.name($0, "A name") }.first
            ?? request.limits.compactMap(\.problem).first
        guard call.accept(unless: problem) else { return }
        var declared = request.limits.map { Declarable.limit($0) }
        let name = request.namespaceName
        // The ids of schedules leave out the prefix of a Swift app.
        let prefix = SDKName.reservedPrefix.utf8
        let app = String(
            decoding: request.app.utf8.dropFirst(request.app.utf8.starts(with: prefix) ? prefix.count : 0),
            as: UTF8.self)
        let schedules =
            request.schedules.map { (try? Temporal.CreateScheduleRequest(decoding: $0), UInt32?.none) }
            + request.swiftSchedules.map { ($0.creation(in: app), max(1, $0.version)) }
        schedules[...].inTurn { [self] schedule, next in
            guard let one = schedule.0,
                one.scheduleID.utf8.starts(with: "\(app)/".utf8)
            else { return call.fail(.invalidArgument, "a schedule is malformed, or its id lacks '\(app)/'") }
            ScheduleCalls(workflows: workflows).prepare(
                one.schedule, id: one.scheduleID, nil, nil, swiftVersion: schedule.1, in: name, for: call
            ) {
                let creation = ExecutionCommand.CreateSchedule(
                    scheduleID: one.scheduleID, definition: $0, policies: $1, state: $2)
                declared.append(.schedule(id: one.scheduleID, creation))
                next()
            }
        } completion: { [self] in
            workflows.read(name, for: call) { [self] in follow(declared, request, in: $0, for: call) }
        }
    }

    private func follow(
        _ declared: [Declarable], _ request: DeclareRequest, in namespace: Namespace, for call: any ServiceCall
    ) {
        guard workflows.engine.rules.notesOverrides else {
            return call.fail(.unimplemented, "declarations need protocol level 11: upgrade all nodes")
        }
        guard !namespace.awaitsSettings else {
            return call.fail(.unavailable, "namespace '\(namespace.name)' is recovering its settings: try again")
        }
        let values = Dictionary(declared.map { (UTF8Key($0.name), $0.value) }) { first, _ in first }
        guard values.count == declared.count, values.count <= Declaration.countMax else {
            return call.fail(
                .invalidArgument, "an app may declare \(Declaration.countMax) limits, rates and schedules, each once")
        }
        var subjects = declared
        let key = AppKey(namespace: namespace.number, name: UTF8Key(request.app))
        if !request.workerKey.isEmpty {
            if apps[key] == nil { apps = apps.filter { !$0.value.isForgotten(at: now) } }
            guard apps[key] != nil || apps.count < Self.appCountMax else {
                return call.fail(.resourceExhausted, "the workers of \(apps.count) apps are declaring: stop some")
            }
            apps[key, default: AppWorkers()].hear(values, from: request.workerKey, identity: request.identity, at: now)
            subjects += formerNames(of: key, in: namespace).filter { values[UTF8Key($0)] == nil }.compactMap {
                Declarable(name: $0)
            }
        }
        var response = DeclareResponse(repeatMilliseconds: UInt32(AppWorkers.repeatMilliseconds))
        let steps = subjects.compactMap { step(for: $0, request, key, in: namespace, &response.differences) }
        steps[...].inTurn { [self] step, next in
            propose(step, of: request.app, in: namespace.name, for: call) { isApplied in
                if isApplied, let news = step.news { response.changes.append(news) }
                next()
            }
        } completion: { [self] in
            // A caller that only adds is about to start runs, so all shards need the limits first.
            guard request.workerKey.isEmpty else { return call.respond(response) }
            workflows.awaitCopies(of: namespace, for: call) { call.respond(response) }
        }
    }

    /// What the app has declared before, also with a release that kept no list.
    private func formerNames(of key: AppKey, in namespace: Namespace) -> [String] {
        let listed = namespace.record.declarations.filter { $0.app.isExactly(key.name.text) }.map(\.name)
        guard apps[key]?.hasSearchedSchedules == false, apps[key]?.hasHeardAll(at: now) == true else { return listed }
        let found = schedules?.schedules { $0.namespace == key.namespace && $0.looksDeclared(by: key.name.text) } ?? []
        let unlisted = found.map { Declaration.name(ofSchedule: $0.id) }.filter { namespace.declaration($0) == nil }
        apps[key]?.hasSearchedSchedules = unlisted.isEmpty
        return listed + unlisted.ordered()
    }

    /// Returns the entry that one limit, rate or schedule needs now, and notes why a difference stays.
    private func step(
        for subject: Declarable, _ request: DeclareRequest, _ key: AppKey, in namespace: Namespace,
        _ differences: inout [String]
    ) -> Step? {
        let (name, value, inForce) = (subject.name, subject.value, subject.value(in: namespace, schedules))
        let old = namespace.declaration(name) ?? Declaration(name: name)
        var new = Declaration(
            name: name, app: request.app, value: value, isOverridden: old.isOverridden, revision: old.revision)
        func note(_ cause: String) {
            if inForce != value { differences.append("\(subject.difference(between: inForce, and: value)): \(cause)") }
        }
        if inForce.isEmpty, !value.isEmpty, !old.isOverridden {
            let pause = old.pauseNotes.isEmpty ? "" : ", and is paused, as it was when it was removed"
            return (subject.change(new, in: namespace, schedules), subject.news(from: inForce) + pause)
        }
        guard old.app.isEmpty || old.app.isExactly(request.app) else {
            note(
                "it belongs to the app '\(old.app)'. If that is gone, remove the value by hand, and lift that override")
            return nil
        }
        guard !request.workerKey.isEmpty, let workers = apps[key] else { return nil }
        if old.app.isEmpty, !subject.matches(in: namespace, schedules) { new.isOverridden = true }
        if new.isOverridden { note("it is overridden. To follow the code, use: raftoral override lift '\(name)'") }
        if old.app.isEmpty { return (.init(declaration: new), nil) }

        let changesValue = inForce != value && !old.isOverridden
        // An override of something that neither the code nor the cluster has would never end.
        let isGone = value.isEmpty && (inForce.isEmpty || !old.isOverridden)
        guard changesValue || isGone || old.value != value else { return nil }
        let pollers = workflows.dispatcher.identities(polling: [request.app] + request.stepQueues, in: key.namespace)
        let dissenter = workers.dissenter(from: value, of: name, pollers: pollers, at: now)
        guard dissenter == nil, workers.hasHeardAll(at: now) else {
            let cause = dissenter.map { ", and '\($0)' does not" } ?? " for half a minute"
            if changesValue { note("it follows once all workers of the app agree\(cause)") }
            return nil
        }
        if isGone {
            // Limits go by the names of functions, which two apps may share.
            let heirs = apps.filter { $0.key.namespace == key.namespace && $0.value.declares(name, at: now) }
            new.app = heirs.keys.map(\.name.text).min() ?? ""
            if !new.app.isEmpty { return (.init(declaration: new), nil) }
        }
        guard changesValue else { return (.init(declaration: new), nil) }
        return (subject.change(new, in: namespace, schedules), subject.news(from: inForce))
    }

    /// An entry that loses a race is left out, because the next call of a worker compares again. Any other failure ends the call.
    private func propose(
        _ step: Step, of app: String, in name: String, for call: any ServiceCall,
        done: @escaping (_ isApplied: Bool) -> Void
    ) {
        let limited = step.command.configure.flatMap { $0.kind == .admission ? $0.request.taskQueue : nil }
        ObjectCalls(workflows: workflows).refuseLimit(ifClass: limited ?? "", in: name, for: call) { [self] in
            workflows.group.propose(.changeDeclaration(step.command), in: name, by: call.principal) { [self] result in
                if case .success(.refused(.outdated)) = result { return done(false) }
                if case .success(.refused(.scheduleExists)) = result { return done(false) }
                guard call.succeeded(result) != nil else { return }
                if let news = step.news {
                    workflows.node.log(
                        .info, "the cluster follows the code of an app",
                        ["namespace": name, "app": app, "change": news])
                }
                done(true)
            }
        }
    }
}

extension Declaration {
    /// The limits, rates and schedules that one app declares.
    static let countMax = 2_000
}

extension ArraySlice {
    /// Runs `body` for one element after the other. A body that does not call `next` ends the loop.
    fileprivate func inTurn(
        _ body: @escaping (Element, _ next: @escaping () -> Void) -> Void, completion: @escaping () -> Void
    ) {
        var rest = self
        while let element = rest.popFirst() {
            // A body that ends at once must not deepen the stack.
            var (isInBody, isDone) = (true, false)
            body(element) { [rest] in
                if isInBody { isDone = true } else { rest.inTurn(body, completion: completion) }
            }
            isInBody = false
            guard isDone else { return }
        }
        completion()
    }
}
