/// What the state of one workflow group says about a namespace.
package enum NamespaceStanding: Sendable {
    case owned
    /// A split is moving it, and no group owns it until the outcome is recorded.
    case frozen
    /// It lives in another group.
    case elsewhere
    case unknown
}
