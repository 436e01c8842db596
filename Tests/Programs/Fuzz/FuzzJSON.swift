import RaftoralBase
import RaftoralCluster
import RaftoralTransport

@testable import RaftoralProtoJSON
@testable import RaftoralWeb

/// What a request over HTTP reaches after the transport: routes, URLs, and JSON in both directions.
enum FuzzJSON {
    private static let schema = APIRoutes.shared.schema
    private static let types: [MessageType] = schema.messages.values.ordered { $0.name < $1.name }

    /// The first two bytes choose a type, and the third what the others are.
    static func transcode(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count >= 3 else { return }
        let type = types[(Int(bytes[0]) << 8 | Int(bytes[1])) % types.count]
        let (mode, rest) = (bytes[2], Array(bytes[3...]))
        var transcoder = Transcoder(schema: schema, requestByteCountMax: 64 << 10)
        transcoder.isPretty = mode & 0x80 != 0
        // The fuzzer would rarely guess the name of a field.
        let name = type.fields.isEmpty ? "" : type.fields[Int(mode >> 2) % type.fields.count].jsonName
        switch mode & 3 {
        case 0: read(rest, as: type, transcoder)
        case 1: read(Array("{\"\(name)\":".utf8) + rest + [UInt8(ascii: "}")], as: type, transcoder)
        case 2: _ = try? transcoder.json(type, message: rest)
        default:
            let head = HTTPRequestHead(authority: rest)
            var configuration = NodeConfiguration(address: HostPort(host: "node", port: 1), dataDirectory: "data")
            configuration.httpHosts = ["proxy:1"]
            _ = BrowserGuard(configuration, at: configuration.address).refusal(of: head, isForAPI: true)
            _ = (ProviderJSON(rest), ProviderJSON(claimsOf: head.authority))
            _ = APIRoutes.shared.find("GET", RequestTarget(Array("/namespaces/".utf8) + rest))
            let target = RequestTarget(Array("/?\(name)".utf8) + rest)
            guard let message = try? transcoder.setting(target.parameters, in: [], type) else { return }
            precondition(
                (try? transcoder.setting(target.parameters, in: message, type)) != nil, "a URL overrides any message")
        }
    }

    /// What was written reads as the same message.
    private static func read(_ json: [UInt8], as type: MessageType, _ transcoder: Transcoder) {
        guard let message = try? transcoder.message(type, json: json) else { return }
        _ = try? transcoder.json(type, message: message)
        var plain = transcoder
        (plain.shorthandReading, plain.writesShorthand) = (.never, false)
        // An answer may be nested less deeply than a request.
        guard let written = try? plain.json(type, message: message) else { return }
        let again = (try? plain.message(type, json: written)).flatMap { try? plain.json(type, message: $0) }
        precondition(again == written, "\(type.name) changes when it is read again")
    }
}

extension HTTPRequestHead {
    fileprivate init(authority: [UInt8]) {
        self.init()
        self.authority = String(decoding: authority, as: UTF8.self)
        fields = [("origin", self.authority)]
    }
}
