import RaftoralBase

/// What somebody may do.
public enum AccessRole: String, Sendable, CaseIterable {
    /// Looks: describes, lists, gets, waits for results.
    case reader
    /// Also starts and changes workflows and variables.
    case operator_ = "operator"
    /// Executes workflows for a cluster from outside.
    case worker
    /// Everything but what nodes alone say to each other: members, leadership.
    case admin

    func covers(_ other: AccessRole) -> Bool {
        self == other || self == .admin || self == .operator_ && other == .reader
    }
}

/// Who may do what: the contents of an access file.
///
/// A line each, `#` begins a comment, names hold no spaces:
///
///     token NAME sha256:HEX  ROLE[@Service]…    a bearer token, by the SHA-256 of its bytes
///     cert NAME              ROLE[@Service]…    a client certificate with this common or alternative name
///     anyone                 ROLE[@Service]…    everybody, without or beside the above
///
/// `ROLE:NAMESPACE` in the place of `ROLE` holds for the workflows of that namespace only.
public struct AccessPolicy: Sendable, Equatable {
    public struct Grant: Sendable, Equatable {
        public var role: AccessRole
        /// `temporal.api.workflowservice.v1.WorkflowService`; one of Raftoral also without its package. Nil: all.
        public var service: String?
        /// Nil: the whole cluster.
        public var namespace: String?
    }

    enum Subject: Sendable, Equatable {
        case token(name: String, digest: [UInt8])
        case certificate(name: String)
        case anyone
    }

    struct Rule: Sendable, Equatable {
        var subject: Subject
        var grants: [Grant]
    }

    public struct Malformed: Error, Equatable, Sendable, CustomStringConvertible {
        public var line: Int
        public var reason: String
        public var description: String { "line \(line): \(reason)" }
    }

    var rules: [Rule] = []
    private(set) var hasNamespaceRoles = false

    public init(parsing text: String) throws(Malformed) {
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let content = line.prefix { $0 != "#" }
            let words = content.split(whereSeparator: \.isWhitespace).map(String.init)
            guard !words.isEmpty else { continue }
            do throws(Reason) {
                rules.append(try Self.rule(words))
            } catch {
                throw Malformed(line: index + 1, reason: error.text)
            }
        }
        hasNamespaceRoles = rules.contains { $0.grants.contains { $0.namespace != nil } }
    }

    private struct Reason: Error {
        var text: String
        init(_ text: String) { self.text = text }
    }

    private static func rule(_ words: [String]) throws(Reason) -> Rule {
        let subject: Subject
        let rest: ArraySlice<String>
        switch words[0] {
        case "token":
            guard words.count > 2 else { throw Reason("a token has a name and sha256:HEX") }
            guard let digest = digest(words[2]) else {
                throw Reason("the token of \(words[1]) is not sha256: and 64 digits")
            }
            subject = .token(name: words[1], digest: digest)
            rest = words[3...]
        case "cert":
            guard words.count > 1 else { throw Reason("cert is followed by a name of the certificate") }
            subject = .certificate(name: words[1])
            rest = words[2...]
        case "anyone":
            subject = .anyone
            rest = words[1...]
        default: throw Reason("'\(words[0])' is none of token, cert, anyone")
        }
        guard !rest.isEmpty else { throw Reason("no role is given") }
        var grants: [Grant] = []
        for word in rest { grants.append(try grant(word)) }
        return Rule(subject: subject, grants: grants)
    }

    private static func grant(_ word: String) throws(Reason) -> Grant {
        let parts = word.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        let names = parts[0].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard let role = AccessRole(rawValue: names[0]) else {
            throw Reason("'\(names[0])' is none of reader, operator, worker, admin")
        }
        let (namespace, service) = (names.dropFirst().first, parts.dropFirst().first)
        guard namespace != "" else { throw Reason("no namespace follows the : of '\(word)'") }
        guard service != "" else { throw Reason("no service follows the @ of '\(word)'") }
        return Grant(role: role, service: service, namespace: namespace)
    }

    private static func digest(_ word: String) -> [UInt8]? {
        guard word.hasPrefix("sha256:") else { return nil }
        let digits = Array(word.utf8.dropFirst(7))
        guard digits.count == 64 else { return nil }
        var bytes: [UInt8] = []
        for index in stride(from: 0, to: 64, by: 2) {
            guard let byte = UInt8(String(decoding: digits[index..<index + 2], as: UTF8.self), radix: 16) else {
                return nil
            }
            bytes.append(byte)
        }
        return bytes
    }
}

extension AccessPolicy.Grant {
    /// A name without a package stands for a service of Raftoral.
    func covers(_ role: AccessRole, _ service: String, in scope: AccessControl.Scope) -> Bool {
        guard self.role.covers(role), namespace.map(scope.isWithin) ?? true else {
            return false
        }
        guard let own = self.service else { return true }
        return own == service || "raftoral." + own == service
    }
}
