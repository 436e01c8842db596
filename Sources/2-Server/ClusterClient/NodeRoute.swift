import RaftoralBase

/// The way from a client to one node: directly, or through another member, which passes the calls on.
package struct NodeRoute: Hashable, CustomStringConvertible {
    /// Where the client connects.
    package let entry: HostPort
    /// Nil: the node at `entry` answers.
    package let member: NodeID?

    package init(_ entry: HostPort, to member: NodeID? = nil) {
        self.entry = entry
        self.member = member
    }

    package var description: String { member.map { "node \($0) through \(entry)" } ?? "\(entry)" }

    /// The environment for a client of `entry`, whose calls take this route.
    package func applied(to environment: Environment) -> Environment {
        var routed = environment
        if let member { routed.credentials.append((name: "\(Method.memberHeader)", value: "\(member)")) }
        return routed
    }
}
