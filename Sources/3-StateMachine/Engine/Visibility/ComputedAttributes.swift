import RaftoralModel
import RaftoralTemporalMessages

// Search attributes that follow from the state of a run. They are not stored, so no other run inherits them.
extension Execution {
    /// Descriptions and lists show the attributes that were set, and the computed ones.
    package var shownSearchAttributes: Temporal.SearchAttributes? {
        var shown = state.listedAttributes
        func show(_ name: String, _ keywords: [String]) {
            var fields = shown?.indexedFields ?? [:]
            fields[name] = Temporal.Payload(keywords: keywords)
            shown = Temporal.SearchAttributes(indexedFields: fields)
        }
        if let builds = version.current?.buildIDs, !builds.isEmpty {
            show("BuildIds", builds)
        } else if !reset.points.isEmpty {
            show("BuildIds", ["unversioned"] + reset.points.map { "unversioned:\($0.buildID)" })
        }
        let pausedTypes = Set(activities.open.compactMap { $0.pause == nil ? nil : $0.attributes.activityType?.name })
        var pauses = pausedTypes.ordered().map { "property:activityType=\($0)" }
        if let pause = pause.current {
            pauses += ["Workflow:\(request.workflowID)"] + (pause.reason.isEmpty ? [] : ["Reason:\(pause.reason)"])
        }
        if !pauses.isEmpty { show("TemporalPauseInfo", pauses) }
        return shown
    }
}

extension Temporal.Payload {
    /// The value of a search attribute.
    package init(text: String, type: String) { self.init(json: text.jsonString, type: type) }

    /// The first ones, as far as they fit into the value of a search attribute.
    init(keywords: [String]) {
        var json = [UInt8(ascii: "[")]
        for keyword in keywords {
            let element = (json.count > 1 ? [UInt8(ascii: ",")] : []) + keyword.jsonString
            guard json.count + element.count < Temporal.SearchAttributes.valueByteCountMax else { break }
            json += element
        }
        self.init(json: json + [UInt8(ascii: "]")], type: "KeywordList")
    }

    init(json: [UInt8], type: String) {
        self.init(metadata: ["encoding": Array("json/plain".utf8), "type": Array(type.utf8)], data: json)
    }
}
