import DequeModule
import RaftoralBase

/// Decides which attempt may call its URL next. Servers take turns, and so do the paths of a server.
///
/// A receiver that does not answer holds each slot until the timeout. So the last slots, of the node and of each server, are kept for
/// receivers that have answered, and for those that have no call under way.
final class CallLine {
    /// Calls to URLs that are under way at once. Further ones wait.
    static let outsideCallCountMax = 256
    /// With so many calls to URLs under way, only a server without a call gets one.
    static let answeringCallCountMax = 192
    /// With so many calls to URLs under way, a receiver that has not answered gets no second one. Also the calls to servers whose last
    /// call has timed out.
    static let unansweredCallCountMax = 64
    /// The requests of the calls to URLs that are under way, and the longest responses that they may get.
    static let outsideByteCountMax = 256 << 20
    /// Calls to one scheme, host and port that are under way at once. A slow call counts only for its own path.
    static let originCallCountMax = 16
    /// A call to a URL is slow after this time.
    static let promptCallMillisecondsMax: UInt64 = 500
    /// Calls to one scheme, host and port, the slow ones included. Paths that differ only in ids may have half of them.
    static let slowOriginCallCountMax = 48
    /// Servers of which the leader remembers that their last call has timed out.
    static let silentOriginCountMax = 10_000

    /// The slot of a call.
    final class Call {
        let attempt: NexusAttempt
        fileprivate let origin: Origin
        fileprivate let path: Path
        fileprivate let startedAt: Nanoseconds
        fileprivate let isToSilent: Bool
        /// A call counts as the largest request and response until its request is known.
        fileprivate var byteCount = 2 * NexusCall.responseByteCountMax

        fileprivate init(_ attempt: NexusAttempt, _ origin: Origin, _ path: Path, now: Nanoseconds) {
            (self.attempt, self.origin, self.path) = (attempt, origin, path)
            (startedAt, isToSilent) = (now, origin.isSilent)
        }
    }

    fileprivate final class Origin {
        let name: String
        var isSilent: Bool
        var paths: [String: Path] = [:]
        var routes: [String: Route] = [:]
        /// The paths with attempts. The origin is in the node's line as long as this is not empty.
        var line: Deque<Path> = []
        /// The calls that are under way began at these times.
        var startTimes: [Nanoseconds] = []

        init(_ name: String, isSilent: Bool) { (self.name, self.isSilent) = (name, isSilent) }
    }

    /// Paths that differ only in ids.
    fileprivate final class Route {
        let name: String
        var (pathCount, openCount, hasAnswered) = (0, 0, false)

        init(_ name: String) { self.name = name }
    }

    fileprivate final class Path {
        let name: String
        let route: Route
        /// Some of these attempts may be withdrawn.
        var attempts: Deque<NexusAttempt> = []
        var (withdrawnCount, openCount, hasAnswered, isInLine) = (0, 0, false, false)

        init(_ name: String, _ route: Route) { (self.name, self.route) = (name, route) }
    }

    private var origins: [String: Origin] = [:]
    private var line: Deque<Origin> = []
    /// This set outlasts the waits between attempts, in which a server has no `Origin`.
    private var silentNames: Set<String> = []
    private(set) var openCount = 0
    private var silentCount = 0
    private var byteCount = 0

    func add(_ attempt: NexusAttempt, to name: String) {
        let origin = origins[name] ?? Origin(name, isSilent: silentNames.contains(name))
        origins[name] = origin
        let path = origin.path(attempt.path)
        path.attempts.append(attempt)
        attempt.onWithdrawal = { [weak path] in
            guard let path else { return }
            path.withdrawnCount += 1
            guard 2 * path.withdrawnCount > path.attempts.count else { return }
            path.attempts.removeAll { $0.isWithdrawn }
            path.withdrawnCount = 0
        }
        guard !path.isInLine else { return }
        if origin.line.isEmpty { line.append(origin) }
        origin.line.append(path)
        path.isInLine = true
    }

    /// Returns nil if no attempt may call now. That changes with `add`, `shrink` and `end`, and with time.
    func next(now: Nanoseconds) -> Call? {
        guard openCount < Self.outsideCallCountMax,
            byteCount + 2 * NexusCall.responseByteCountMax <= Self.outsideByteCountMax
        else { return nil }
        var place = 0
        while place < line.count {
            let origin = line[place]
            guard hasRoom(origin, now: now), let turn = origin.line.firstIndex(where: { hasRoom($0, of: origin) })
            else {
                place += 1
                continue
            }
            let path = origin.line.remove(at: turn)
            let attempt = path.attempts.popFirst()
            if path.attempts.isEmpty { path.isInLine = false } else { origin.line.append(path) }
            line.remove(at: place)
            if !origin.line.isEmpty { line.append(origin) }
            guard let attempt else {
                forgetIfIdle(path, of: origin)
                continue
            }
            let call = Call(attempt, origin, path, now: now)
            origin.startTimes.append(now)
            count(call, 1)
            return call
        }
        return nil
    }

    private func hasRoom(_ origin: Origin, now: Nanoseconds) -> Bool {
        if origin.isSilent, silentCount >= Self.unansweredCallCountMax { return false }
        if origin.startTimes.isEmpty { return !origin.isSilent || openCount < Self.answeringCallCountMax }
        let prompt = Nanoseconds.milliseconds(Self.promptCallMillisecondsMax)
        return openCount < Self.answeringCallCountMax && origin.startTimes.count < Self.slowOriginCallCountMax
            && origin.startTimes.count(where: { now < $0 + prompt }) < Self.originCallCountMax
    }

    private func hasRoom(_ path: Path, of origin: Origin) -> Bool {
        let route = path.route
        return route.openCount < Self.slowOriginCallCountMax / 2 && path.openCount < Self.originCallCountMax
            && (route.openCount == 0 || route.hasAnswered || openCount < Self.unansweredCallCountMax)
            && (path.openCount == 0 || path.hasAnswered || origin.startTimes.count < Self.originCallCountMax)
    }

    /// The request and its response need no more memory than this.
    func shrink(_ call: Call, toByteCount count: Int) {
        byteCount += count - call.byteCount
        call.byteCount = count
    }

    /// - Parameter isTimedOut: nil if nothing was sent.
    func end(_ call: Call, isTimedOut: Bool?) {
        let (origin, path) = (call.origin, call.path)
        count(call, -1)
        if let place = origin.startTimes.firstIndex(of: call.startedAt) { origin.startTimes.remove(at: place) }
        if let isTimedOut {
            (path.hasAnswered, path.route.hasAnswered, origin.isSilent) = (!isTimedOut, !isTimedOut, isTimedOut)
            if silentNames.count >= Self.silentOriginCountMax { silentNames = [] }
            if isTimedOut { silentNames.insert(origin.name) } else { silentNames.remove(origin.name) }
        }
        forgetIfIdle(path, of: origin)
    }

    private func count(_ call: Call, _ change: Int) {
        openCount += change
        byteCount += change * call.byteCount
        call.path.openCount += change
        call.path.route.openCount += change
        if call.isToSilent { silentCount += change }
    }

    private func forgetIfIdle(_ path: Path, of origin: Origin) {
        guard !path.isInLine, path.openCount == 0 else { return }
        origin.paths[path.name] = nil
        path.route.pathCount -= 1
        if path.route.pathCount == 0 { origin.routes[path.route.name] = nil }
        if origin.paths.isEmpty { origins[origin.name] = nil }
    }
}

extension CallLine.Origin {
    fileprivate func path(_ name: String) -> CallLine.Path {
        if let path = paths[name] { return path }
        let pattern = NexusAttempt.route(of: name)
        let route = routes[pattern] ?? CallLine.Route(pattern)
        let path = CallLine.Path(name, route)
        (routes[pattern], paths[name]) = (route, path)
        route.pathCount += 1
        return path
    }
}
