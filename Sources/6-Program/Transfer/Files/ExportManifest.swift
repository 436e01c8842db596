import RaftoralBase
import RaftoralProtoJSON

/// What the first and the last line of an export say. Each has one member, so tools that sort members keep it recognizable.
struct ExportManifest: Sendable {
    static let format = 1
    /// The lines of an export that is a folder, and the folder of its histories.
    static let indexName = "export.jsonl"
    static let historiesName = "histories"

    enum Line: String { case first = "export", last = "exportEnd" }

    var id = ""
    var namespace = ""
    var query = ""
    /// The source holds the running runs.
    var isMove = false
    var runCount: Int?
    /// The JSON of `NamespaceSettings`.
    var settings: [UInt8] = []

    func json(_ line: Line) throws -> [UInt8] {
        var writer = JSONWriter()
        writer.beginObject()
        writer.name(line.rawValue)
        writer.beginObject()
        let literals =
            line == .first ? [("format", "\(Self.format)"), ("move", "\(isMove)")] : [("runs", "\(runCount ?? 0)")]
        for (name, text) in literals {
            writer.name(name)
            writer.literal(Array(text.utf8)[...])
        }
        if line == .first {
            for (name, text) in [("id", id), ("namespace", namespace), ("query", query)] {
                writer.name(name)
                writer.string(text)
            }
        } else {
            var reader = JSONReader(settings[...])
            writer.name("settings")
            try reader.copyValue(to: &writer)
        }
        writer.endObject()
        writer.endObject()
        return writer.bytes + [0x0A]
    }

    /// Returns nil for a run.
    static func line(of json: ArraySlice<UInt8>) -> Line? {
        var reader = JSONReader(json)
        guard (try? reader.beginObject()) != nil, let name = try? reader.nextName(), !reader.takeNull() else {
            return nil
        }
        return Line(rawValue: name)
    }

    mutating func read(_ json: ArraySlice<UInt8>) throws {
        var reader = JSONReader(json)
        try reader.beginObject()
        _ = try reader.nextName()
        try reader.beginObject()
        while let name = try reader.nextName() {
            switch name {
            case "format":
                let found = String(decoding: try reader.number(), as: UTF8.self)
                guard Double(found) == Double(Self.format) else {
                    throw TransferFailure(
                        "the export has format \(shortened(found)), and this program reads format \(Self.format): upgrade it"
                    )
                }
            case "id": id = try reader.text()
            case "namespace": namespace = try reader.text()
            case "query": query = try reader.text()
            case "move": isMove = try reader.boolean()
            case "runs":
                runCount = Double(String(decoding: try reader.number(), as: UTF8.self)).flatMap { Int(exactly: $0) }
            default:
                let start = reader.offset
                try reader.skipValue()
                if name == "settings" { settings = Array(json[start..<reader.offset]) }
            }
        }
    }
}
