import RaftoralBase

/// Who makes a call, for deciding whether it may.
public struct Caller {
    /// `/package.Service/Method`
    public var path: String
    /// Empty over cleartext.
    public var identity: TLSIdentity
    public var remoteAddress: HostPort
    /// What the method's `RoutePolicy` says. It is set for `GRPCServer.authorize`.
    package internal(set) var need = RoutePolicy.Need()
    private var captured = CapturedMetadata()
    private var given: Metadata?

    /// Each read may decode the headers again.
    public var metadata: Metadata {
        get { given ?? captured.decoded() }
        set {
            given = newValue
            captured.authorization = newValue[Authorization.name].flatMap { text in
                Array(text.utf8).withUnsafeBytes { Authorization($0) }
            }
        }
    }

    package var authorization: Authorization? { captured.authorization }

    public init(path: String, identity: TLSIdentity, metadata: Metadata, remoteAddress: HostPort) {
        self.path = path
        self.identity = identity
        self.remoteAddress = remoteAddress
        self.metadata = metadata
    }

    init(of route: Route, identity: TLSIdentity, captured: CapturedMetadata, remoteAddress: HostPort) {
        path = route.path
        need = route.policy.need
        self.identity = identity
        self.captured = captured
        self.remoteAddress = remoteAddress
    }
}
