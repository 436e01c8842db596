import RaftoralBase
import RaftoralEngine

/// Decides which attempt may call its URL next. The namespace with the fewest calls under way goes first. Among equals, servers take
/// turns, and so do the paths of a server.
///
/// A receiver that does not answer holds each slot until the timeout. So the last slots, of the node and of each server, are kept for
/// receivers that have answered, and for those that have no call under way.
final class CallLine {
    /// Calls to URLs that are under way at once. Further ones wait.
    static let outsideCallCountMax = 256
    /// Calls to URLs beyond all other limits. Only a namespace without a call under way gets one.
    static let spareCallCountMax = 8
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
        fileprivate var isSpare = false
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
        let namespace: UInt32
        let route: Route
        let attempts = AttemptQueue()
        var (openCount, hasAnswered, isInLine) = (0, false, false)

        init(_ name: String, of namespace: UInt32, _ route: Route) {
            (self.name, self.namespace, self.route) = (name, namespace, route)
        }
    }

    private var origins: [String: Origin] = [:]
    private var line: Deque<Origin> = []
    /// This set outlasts the waits between attempts, in which a server has no `Origin`.
    private var silentNames: Set<String> = []
    private(set) var openCount = 0
    private var silentCount = 0
    private var byteCount = 0
    private var spareCount = 0
    /// The calls under way, and the paths in line, of each namespace that has any.
    private var openCounts: [UInt32: Int] = [:]
    private var pathCounts: [UInt32: Int] = [:]

    func add(_ attempt: NexusAttempt, to name: String) {
        let origin = origins[name] ?? Origin(name, isSilent: silentNames.contains(name))
        origins[name] = origin
        let path = origin.path(of: attempt)
        path.attempts.append(attempt)
        guard !path.isInLine else { return }
        if origin.line.isEmpty { line.append(origin) }
        origin.line.append(path)
        path.isInLine = true
        pathCounts.add(1, to: path.namespace)
    }

    /// Returns nil if no attempt may call now. That changes with `add`, `shrink` and `end`, and with time.
    func next(now: Nanoseconds) -> Call? {
        while let (place, turn) = choose(now: now) {
            let origin = line[place]
            let path = origin.line.remove(at: turn)
            let attempt = path.attempts.popFirst()
            if path.attempts.isEmpty { path.isInLine = false } else { origin.line.append(path) }
            if !path.isInLine { pathCounts.add(-1, to: path.namespace) }
            line.remove(at: place)
            if !origin.line.isEmpty { line.append(origin) }
            guard let attempt else {
                forgetIfIdle(path, of: origin)
                continue
            }
            let call = Call(attempt, origin, path, now: now)
            call.isSpare = !(hasFreeSlot && hasRoom(origin, now: now) && hasRoom(path, of: origin))
            origin.startTimes.append(now)
            count(call, 1)
            return call
        }
        return nil
    }

    /// Returns the place of a server in the node's line, and that of a path in the server's line.
    private func choose(now: Nanoseconds) -> (place: Int, turn: Int)? {
        guard let fewest = pathCounts.keys.lazy.map({ self.openCounts[$0] ?? 0 }).min() else { return nil }
        let hasSpare = fewest == 0 && spareCount < Self.spareCallCountMax
        guard hasFreeSlot || hasSpare else { return nil }
        var (best, bestCount): ((place: Int, turn: Int)?, Int) = (nil, .max)
        for (place, origin) in line.enumerated() {
            let isOpen = hasFreeSlot && hasRoom(origin, now: now)
            guard isOpen || hasSpare else { continue }
            for (turn, path) in origin.line.enumerated() {
                let count = openCounts[path.namespace] ?? 0
                guard count < bestCount, count == 0 && hasSpare || isOpen && hasRoom(path, of: origin) else { continue }
                (best, bestCount) = ((place, turn), count)
                if count == fewest { return best }
            }
        }
        return best
    }

    private var hasFreeSlot: Bool {
        openCount < Self.outsideCallCountMax
            && byteCount + 2 * NexusCall.responseByteCountMax <= Self.outsideByteCountMax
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
        openCounts.add(change, to: call.path.namespace)
        if call.isSpare { spareCount += change }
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
    fileprivate func path(of attempt: NexusAttempt) -> CallLine.Path {
        let name = "\(attempt.namespace) \(attempt.path)"
        if let path = paths[name] { return path }
        let pattern = NexusAttempt.route(of: attempt.path)
        let route = routes[pattern] ?? CallLine.Route(pattern)
        let path = CallLine.Path(name, of: attempt.namespace, route)
        (routes[pattern], paths[name]) = (route, path)
        route.pathCount += 1
        return path
    }
}
