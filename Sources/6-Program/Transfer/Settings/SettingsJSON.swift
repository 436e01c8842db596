import RaftoralBase
import RaftoralOperatorMessages
import RaftoralProtoJSON
import RaftoralProtobuf
import RaftoralTemporalMessages

// The settings in an export are one object on one line. Each member is a section that maps names to messages of Temporal's API.
extension NamespaceSettings {
    private enum Section: String {
        case namespace, searchAttributes, deployments, versions, taskQueues, schedules

        func messageType() throws -> MessageType {
            let name =
                switch self {
                case .namespace: "workflowservice.v1.DescribeNamespaceResponse"
                case .searchAttributes: "operatorservice.v1.ListSearchAttributesResponse"
                case .deployments: "deployment.v1.WorkerDeploymentInfo"
                case .versions: "deployment.v1.WorkerDeploymentVersionInfo"
                case .taskQueues: "workflowservice.v1.UpdateTaskQueueConfigRequest"
                case .schedules: "workflowservice.v1.DescribeScheduleResponse"
                }
            return try Schema.embedded.temporal(name)
        }
    }

    package func json() throws -> [UInt8] {
        var writer = JSONWriter()
        func write(_ section: Section, _ members: [(String, [UInt8])]) throws {
            writer.name(section.rawValue)
            writer.beginObject()
            for (name, message) in members {
                writer.name(name)
                writer.literal(try Transcoder.exact.json(section.messageType(), message: message)[...])
            }
            writer.endObject()
        }
        let name = namespace.namespaceInfo?.name ?? ""
        writer.beginObject()
        try write(.namespace, [(name, namespace.encoded())])
        try write(
            .searchAttributes, [(name, Temporal.ListSearchAttributesResponse(customAttributes: attributes).encoded())])
        try write(.deployments, deployments.deployments.map { ($0.name, $0.encoded()) })
        try write(.versions, deployments.versions.map { ($0.version, $0.encoded()) })
        try write(.taskQueues, queues.map { ("\($0.taskQueueType)/\($0.taskQueue)", $0.encoded()) })
        try write(.schedules, schedules.map { ($0.id, $0.description.encoded()) })
        writer.endObject()
        return writer.bytes
    }

    package init(json: some Sequence<UInt8>) throws {
        self.init()
        isFromFile = true
        var reader = JSONReader(Array(json)[...])
        try reader.beginObject()
        while let title = try reader.nextName() {
            guard let section = Section(rawValue: title) else {
                throw TransferFailure(
                    "the settings have the unknown section '\(shortened(title))': use a newer release")
            }
            try reader.beginObject()
            while let name = try reader.nextName() {
                var value = JSONWriter()
                try reader.copyValue(to: &value)
                try add(Transcoder.exact.message(section.messageType(), json: value.bytes), named: name, to: section)
            }
        }
        try reader.end()
    }

    private mutating func add(_ bytes: [UInt8], named name: String, to section: Section) throws {
        switch section {
        case .namespace: namespace = try .init(decoding: bytes)
        case .searchAttributes: attributes = try Temporal.ListSearchAttributesResponse(decoding: bytes).customAttributes
        case .deployments: deployments.deployments.append(try .init(decoding: bytes))
        case .versions: deployments.versions.append(try .init(decoding: bytes))
        case .taskQueues: queues.append(try .init(decoding: bytes))
        case .schedules: schedules.append(SourceSchedule(id: name, description: try .init(decoding: bytes)))
        }
    }
}
