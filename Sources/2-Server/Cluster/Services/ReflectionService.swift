import RaftoralCMessages
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTransport

/// `grpc.reflection` v1 and v1alpha: tells tools such as grpcurl what can be called here and with which messages.
enum ReflectionService {
    static let paths = [
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
    ]

    static func register(on router: Router, of server: GRPCServer) {
        let descriptors = DescriptorSet.own
        for path in paths {
            router.serve(stream: path) { [unowned server] stream in
                stream.onHalfClose = { [unowned stream] in stream.finish(.ok) }
                stream.onMessage = { [unowned stream] bytes in
                    guard let answer = answer(Array(bytes), descriptors, server.serviceNames) else {
                        return stream.finish(
                            GRPCStatus(.invalidArgument, "the message is not a ServerReflectionRequest"))
                    }
                    // Who does not read the answers gets no more questions read.
                    if !stream.send(answer) { stream.isReadingPaused = true }
                }
                stream.onWritable = { [unowned stream] in stream.isReadingPaused = false }
            }
        }
    }

    /// The encoded answer to an encoded ServerReflectionRequest; nil when it is none.
    static func answer(_ request: [UInt8], _ descriptors: DescriptorSet, _ services: [String]) -> [UInt8]? {
        guard let request = try? ServerReflectionRequest(decoding: request) else { return nil }
        func failure(_ code: GRPCCode, _ message: String) -> ServerReflectionResponse.MessageResponse {
            .errorResponse(
                .init(
                    errorCode: Int32(code.rawValue),
                    errorMessage: String(message.prefix(GRPCStatus.messageByteCountMax))))
        }
        // The caller asks by name for the files that this one imports.
        func found(_ file: [UInt8]?, _ what: String) -> ServerReflectionResponse.MessageResponse {
            guard let file else { return failure(.notFound, "there is no \(what) here") }
            return .fileDescriptorResponse(.init(fileDescriptorProto: [file]))
        }
        let answer: ServerReflectionResponse.MessageResponse =
            switch request.messageRequest {
            case .fileByFilename(let name): found(descriptors.file(named: name), "file \(name)")
            case .fileContainingSymbol(let name): found(descriptors.file(containing: name), "symbol \(name)")
            case .fileContainingExtension: failure(.notFound, "there are no extensions here")
            case .allExtensionNumbersOfType(let name) where descriptors.file(containing: name) == nil:
                failure(.notFound, "there is no type \(name) here")
            case .allExtensionNumbersOfType(let name): .allExtensionNumbersResponse(.init(baseTypeName: name))
            case .listServices: .listServicesResponse(.init(service: services.map { .init(name: $0) }))
            case nil: failure(.invalidArgument, "the request asks nothing that is known here")
            }
        return ServerReflectionResponse(validHost: request.host, originalRequest: request, messageResponse: answer)
            .encoded()
    }
}

/// A `google.protobuf.FileDescriptorSet`, and where in it each symbol is.
struct DescriptorSet {
    private var files: [String: [UInt8]] = [:]
    private var fileOfSymbol: [String: String] = [:]

    /// What is compiled in.
    static let own: DescriptorSet = {
        var byteCount = 0
        let start = raftoral_descriptor_set(&byteCount)
        return DescriptorSet(Array(UnsafeBufferPointer(start: start, count: byteCount)))
    }()

    init(_ bytes: [UInt8]) {
        for encoded in NumberedFields(bytes[...]).all(FileSetField.file) {
            let file = NumberedFields(encoded)
            let (name, scope) = (file.text(FileField.name), file.text(FileField.package))
            files[name] = Array(encoded)
            var symbols = Self.symbols(file.parts(FileField.messageType), enums: file.parts(FileField.enumType))
            for service in file.parts(FileField.service) {
                let methods = service.parts(ServiceField.method).map { $0.text(MethodField.name) }
                symbols += Self.symbols(of: service.text(ServiceField.name), members: methods)
            }
            for symbol in symbols { fileOfSymbol[scope + "." + symbol] = name }
        }
    }

    func file(named name: String) -> [UInt8]? { files[name] }

    func file(containing symbol: String) -> [UInt8]? { fileOfSymbol[symbol].flatMap { files[$0] } }

    /// Returns the names that these types declare, relative to their scope. The values of an enum stand beside it.
    private static func symbols(_ messages: [NumberedFields], enums: [NumberedFields]) -> [String] {
        var found = enums.map { $0.text(EnumField.name) }
        found += enums.flatMap { $0.parts(EnumField.value) }.map { $0.text(EnumValueField.name) }
        for message in messages {
            var members = symbols(message.parts(MessageField.nestedType), enums: message.parts(MessageField.enumType))
            members += message.parts(MessageField.field).map { $0.text(MemberField.name) }
            members += message.parts(MessageField.oneofDecl).map { $0.text(OneofField.name) }
            found += symbols(of: message.text(MessageField.name), members: members)
        }
        return found
    }

    private static func symbols(of name: String, members: [String]) -> [String] {
        [name] + members.map { name + "." + $0 }
    }
}
