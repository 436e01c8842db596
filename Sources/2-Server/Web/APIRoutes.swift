import RaftoralProtoJSON
import RaftoralTransport

/// Which method a URL stands for: by the annotations of Temporal's public API, or by its name under `/api/rpc/`.
struct APIRoutes: Sendable {
    struct Match {
        let method: MethodType
        let hasBody: Bool
        /// What the path says: the paths of fields, and their values.
        let bindings: [(name: String, value: [UInt8])]
    }

    enum Outcome {
        case found(Match)
        /// The path has only these verbs.
        case otherVerbs([String])
        case unknown
    }

    private enum Segment: Sendable {
        case literal([UInt8])
        case field(String)
    }

    private struct Route: Sendable {
        let verb: String
        let hasBody: Bool
        let segments: [Segment]
        let method: MethodType
    }

    /// Made for the first request of the process.
    static let shared = APIRoutes(.embedded)

    let schema: Schema
    private let routes: [Route]

    private init(_ schema: Schema) {
        self.schema = schema
        routes = schema.methods.flatMap { method in
            let route = { (verb: String, template: String, hasBody: Bool) in
                let segments = template.split(separator: "/").map { part -> Segment in
                    part.hasPrefix("{") ? .field(String(part.dropFirst().dropLast())) : .literal(Array(part.utf8))
                }
                return Route(verb: verb, hasBody: hasBody, segments: segments, method: method)
            }
            return method.rules.map { route($0.verb, $0.template, $0.hasBody) }
                + [route("POST", "/api/rpc" + method.path, true)]
        }
    }

    /// Of several routes that fit, that with the fewest fields counts.
    func find(_ verb: String, _ target: RequestTarget) -> Outcome {
        var best: Match?
        var verbs: [String] = []
        for route in routes where route.segments.count == target.segments.count {
            guard let bindings = Self.bindings(route.segments, target.segments) else { continue }
            if !verbs.contains(route.verb) { verbs.append(route.verb) }
            if route.verb == verb, bindings.count < best?.bindings.count ?? .max {
                best = Match(method: route.method, hasBody: route.hasBody, bindings: bindings)
            }
        }
        if let best { return .found(best) }
        return verbs.isEmpty ? .unknown : .otherVerbs(verbs)
    }

    private static func bindings(_ template: [Segment], _ path: [[UInt8]]) -> [(name: String, value: [UInt8])]? {
        var bindings: [(name: String, value: [UInt8])] = []
        for (segment, text) in zip(template, path) {
            switch segment {
            case .literal(let literal): guard literal == text else { return nil }
            case .field(let name):
                guard !text.isEmpty else { return nil }
                bindings.append((name, text))
            }
        }
        return bindings
    }
}
