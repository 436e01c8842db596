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

    func covers(_ needed: Method.Role) -> Bool {
        switch needed {
        case .anyone, .readerOrWorker: true
        case .reader, .peerOrReader: self != .worker
        case .operator_, .application: self == .operator_ || self == .admin
        case .worker: self == .worker || self == .admin
        case .backup, .admin, .peerOrAdmin: self == .admin
        case .peer: false
        }
    }
}

/// Who may do what: the contents of an access file.
///
/// A line each, `#` or `;` begins a comment, names hold no spaces:
///
///     token NAME sha256:HEX  ROLE[@Service]…    a bearer token, by the SHA-256 of its bytes
///     cert NAME              ROLE[@Service]…    a client certificate with this common or alternative name
///     subject NAME           ROLE[@Service]…    a JWT with this subject
///     group NAME             ROLE[@Service]…    a JWT with this group
///     email ADDRESS          ROLE[@Service]…    a JWT with this verified email address
///     anyone                 ROLE[@Service]…    everybody, without or beside the above
///
/// `ROLE:NAMESPACE` in the place of `ROLE` holds for the workflows of that namespace only. The role `backup` allows only backups.
/// The role `application` is a reader that also starts, signals, updates and cancels, and manages schedules.
/// The name of a subject or a group may stand in double quotes. A token's line may have `expires=TIME`.
/// A line about JWTs holds for one issuer: that of `issuer=URL`, or else the first. Service accounts of Kubernetes default to the second.
public struct AccessPolicy: Sendable, Equatable {
    public struct Grant: Sendable, Equatable {
        public var role: AccessRole
        /// `temporal.api.workflowservice.v1.WorkflowService`; one of Raftoral also without its package. Nil: all.
        public var service: String?
        /// Nil: the whole cluster.
        public var namespace: String?
        /// The role `application` is a reader with this mark, and no case of `AccessRole`, because programs may switch over that.
        var isApplication = false
    }

    enum Subject: Sendable, Equatable {
        case token(name: String, digest: [UInt8])
        case certificate(name: String)
        case subject(String)
        case group(String)
        case email(String)
        case anyone
    }

    struct Rule: Sendable, Equatable {
        var subject: Subject
        var grants: [Grant] = []
        /// This role is no case of `AccessRole`, because programs may switch over that.
        var makesBackups = false
        var expiryMilliseconds = Int64.max
        /// Among the issuers of the node.
        var issuerIndex: Int? = 0
    }

    public struct Malformed: Error, Equatable, Sendable, CustomStringConvertible {
        public var line: Int
        public var reason: String
        public var description: String { "line \(line): \(reason)" }
    }

    var rules: [Rule] = []
    private(set) var hasNamespaceRoles = false

    public init(parsing text: String) throws(Malformed) {
        var first: Malformed?
        self.init(parsing: text, issuers: []) { first = first ?? $0 }
        if let first { throw first }
    }

    /// Leaves out each wrong line, and reports it.
    /// - Parameter issuers: if there are none, `issuer=` is not checked, and its lines match nobody.
    init(parsing text: String, issuers: [String], onMistake: (Malformed) -> Void) {
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            do throws(Reason) {
                let words = try Self.words(line)
                if words.first?.hasPrefix(";") == false { rules.append(try Self.rule(words, issuers)) }
            } catch {
                onMistake(Malformed(line: index + 1, reason: error.text))
            }
        }
        hasNamespaceRoles = rules.contains { $0.grants.contains { $0.namespace != nil } }
    }

    private struct Reason: Error {
        var text: String
        init(_ text: String) { self.text = text }
    }

    private static func words(_ line: Substring) throws(Reason) -> [String] {
        let split = { (text: Substring) in
            text.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace).map(String.init)
        }
        let words = split(line)
        guard words.count > 1, words[0] == "subject" || words[0] == "group", words[1].hasPrefix("\"") else {
            return words
        }
        let parts = line.split(separator: "\"", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3 else { throw Reason("the name lacks its closing quote") }
        return [words[0], String(parts[1])] + split(parts[2])
    }

    private static func rule(_ words: [String], _ issuers: [String]) throws(Reason) -> Rule {
        guard ["subject", "group", "email"].contains(words[0]), words.count > 2 else { return try rule(words) }
        guard
            let index = words[2...].prefix(while: { !$0.hasPrefix(";") }).firstIndex(where: { $0.hasPrefix("issuer=") })
        else {
            var rule = try rule(words)
            // The provider of people must not speak for workers.
            if words[1].hasPrefix("system:serviceaccount"), issuers.count > 1 {
                guard issuers.count == 2 else {
                    throw Reason("add issuer=URL, to say which issuer has this service account")
                }
                rule.issuerIndex = 1
            }
            return rule
        }
        var rest = words
        let issuer = String(rest.remove(at: index).dropFirst("issuer=".count))
        var rule = try rule(rest)
        rule.issuerIndex = issuers.firstIndex(where: issuer.isExactly)
        guard rule.issuerIndex != nil || issuers.isEmpty else {
            throw Reason("\(quotedSafely(issuer)) is no --oidc-issuer of the node")
        }
        return rule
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
        case "subject", "group":
            guard words.count > 1, !words[1].isEmpty else { throw Reason("\(words[0]) is followed by its name") }
            subject = words[0] == "group" ? .group(words[1]) : .subject(words[1])
            rest = words[2...]
        case "email":
            guard words.count > 1, words[1].contains("@") else { throw Reason("email is followed by an address") }
            subject = .email(words[1].asciiLowercased)
            rest = words[2...]
        case "anyone":
            subject = .anyone
            rest = words[1...]
        default: throw Reason("'\(words[0])' is none of token, cert, anyone, subject, group, email")
        }
        var rule = Rule(subject: subject)
        for word in rest.prefix(while: { !$0.hasPrefix(";") }).flatMap(roles) {
            if word.hasPrefix("expires=") {
                guard words[0] == "token", rule.expiryMilliseconds == .max else {
                    throw Reason("only a token can have expires=, and only once")
                }
                rule.expiryMilliseconds = try expiry(word.dropFirst("expires=".count))
            } else if word.lowercased() == "backup" {
                rule.makesBackups = true
            } else {
                rule.grants.append(try grant(word))
            }
        }
        guard rule.makesBackups || !rule.grants.isEmpty else { throw Reason("no role is given") }
        return rule
    }

    /// Splits `operator,worker`. A mix such as `reader:shop,admin` stays whole: its `admin` may be meant as a namespace.
    private static func roles(in word: String) -> [String] {
        let parts = word.split(separator: ",").map(String.init)
        let isMixed = ":@".contains { sign in word.contains(sign) && !parts.allSatisfy { $0.contains(sign) } }
        return isMixed ? [word] : parts
    }

    private static func expiry(_ text: Substring) throws(Reason) -> Int64 {
        let whole = text.contains("T") ? text : text + "T00:00:00Z"
        guard let time = CivilDate.time(ArraySlice(whole.utf8)), time.seconds >= 0 else {
            throw Reason(
                "the expiry \(quotedSafely(String(text))) is no time such as 2030-01-31 or 2030-01-31T18:00:00Z")
        }
        return time.seconds * 1_000
    }

    private static func grant(_ word: String) throws(Reason) -> Grant {
        let parts = word.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        let names = parts[0].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard !names[0].contains(",") else {
            throw Reason("'\(word)' is ambiguous: give each role its own namespace, as in operator:shop,worker:shop")
        }
        guard names[0].lowercased() != "backup" else {
            throw Reason("a backup has all namespaces, so write only 'backup'")
        }
        let isApplication = names[0].lowercased() == "application"
        guard let role = isApplication ? .reader : AccessRole(rawValue: names[0].lowercased()) else {
            throw Reason("'\(names[0])' is none of reader, application, operator, worker, admin, backup")
        }
        let (namespace, service) = (names.dropFirst().first, parts.dropFirst().first)
        guard namespace != "" else { throw Reason("no namespace follows the : of '\(word)'") }
        guard service != "" else { throw Reason("no service follows the @ of '\(word)'") }
        return Grant(role: role, service: service, namespace: namespace, isApplication: isApplication)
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

extension AccessPolicy.Rule {
    func covers(_ role: Method.Role, _ path: String, in scope: AccessControl.Scope) -> Bool {
        if role == .backup, makesBackups { return true }
        let scope = Method.createsOrDeletesNamespace(role, path) ? .cluster : scope
        return grants.contains { $0.covers(role, path, in: scope) }
    }
}

extension AccessPolicy.Grant {
    /// A name without a package stands for a service of Raftoral.
    fileprivate func covers(_ role: Method.Role, _ path: String, in scope: AccessControl.Scope) -> Bool {
        guard self.role.covers(role) || isApplication && role == .application, namespace.map(scope.isWithin) ?? true
        else { return false }
        guard let service else { return true }
        return path.hasPrefix("/\(service)/") || path.hasPrefix("/raftoral.\(service)/")
    }
}

extension Method.Role {
    var namesInAccessFile: String {
        switch self {
        case .anyone, .reader, .peerOrReader: "reader"
        case .operator_: "operator"
        case .application: "application or operator"
        case .worker: "worker"
        case .readerOrWorker: "reader or worker"
        case .backup: "admin or backup"
        case .admin, .peer, .peerOrAdmin: "admin"
        }
    }
}
