import RaftoralBase
import RaftoralProtobuf
import RaftoralRouter
import RaftoralWorkflows

/// The request of a method with `shard = "key"`.
protocol KeyedRequest: MethodRequest { var shardKey: ShardKey { get } }

/// The answer of a method with `shard = "merge"`. Each shard gets the same request, and the call fails if one of them does.
protocol MergedAnswer: WireMessage {
    /// The first answer is the home's.
    static func merge(_ shards: [Self]) throws -> Self
}

/// The request of a method with `shard = "custom"`.
protocol SpreadRequest: MethodRequest {
    /// As in `ShardRoute`.
    static var changesAllShards: Bool { get }
    /// Answers the call for a spread namespace.
    func spread(_ call: any ServiceCall, _ router: Router, _ workflows: Workflows)
}

extension SpreadRequest { static var changesAllShards: Bool { false } }

/// Takes calls to the shards of a spread namespace, as their rows in proto/methods.toml say. `make proto` writes `declareRoutes`.
package struct Shards: FeatureCalls {
    private let workflows: Workflows
    private unowned let router: Router

    package static func start(in workflows: Workflows, _ router: Router) {
        Shards(workflows: workflows, router: router).declareRoutes()
        let copier = SettingsCopier(workflows)
        router.serve(copier.sync)
        router.serve(copier.fetch)
        router.serve(RegistryCopy(workflows: workflows).serve)
        router.serve(GroupClosing(workflows: workflows).close)
        workflows.add(ShardReconciler(workflows))
        workflows.add(LimitSharing(workflows, router))
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func locate<Request: MethodRequest>(_: Request.Type, by id: @escaping (Request) -> String?) {
        router.declare(ShardRoute<Request>.one { ShardKey(id: id($0), in: $0.namespaceName) })
    }

    func locate<Request: KeyedRequest>(_: Request.Type) { router.declare(ShardRoute<Request>.one { $0.shardKey }) }

    func locateTask<Request: TaskReport>(_: Request.Type) {
        router.declare(ShardRoute<Request>.one { ShardKey(task: $0.taskToken, in: $0.namespaceName) })
    }

    func waitInLobby<Request: PollRequest>(_: Request.Type) { serve(Request.self) { workflows.lobbies?.poll($0, $1) } }

    func list<Request: ListRequest>(_: Request.Type) { serve(Request.self) { router.mergeList($0, $1) } }

    func merge<Request: MethodRequest>(_: Request.Type) where Request.Answer: MergedAnswer {
        serve(Request.self) { router.merge($0, $1, by: Request.Answer.merge) }
    }

    func divide<Request: DividedRequest>(_: Request.Type) {
        serve(Request.self, changesAll: true) { router.divide($0, $1) }
    }

    func spread<Request: SpreadRequest>(_: Request.Type) {
        serve(Request.self, changesAll: Request.changesAllShards) { $1.spread($0, router, workflows) }
    }

    private func serve<Request: MethodRequest>(
        _: Request.Type, changesAll: Bool = false, _ body: @escaping (any ServiceCall, Request) -> Void
    ) {
        router.declare(.whenSpread(changesAll: changesAll, body))
    }
}

extension ShardKey {
    /// A request without the id is invalid, or names its run in another way.
    init(id: String?, in namespace: String) {
        guard let id, !id.isEmpty else {
            self = .unknown
            return
        }
        let plain = StableHash.workflow(id, in: namespace, hasObjects: false)
        self =
            ObjectID.text(ofCall: id).map { .call(StableHash.workflow($0, in: namespace), plain: plain) }
            ?? .hash(plain)
    }
}
