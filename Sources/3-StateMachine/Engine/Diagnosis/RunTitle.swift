import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// What the user's code calls a run. The ids of calls, items and batches are made by our SDKs, and mean nothing to people.
package struct RunTitle: Sendable {
    private static let uuidByteCount = 36
    /// The type of a batch of Swift's `children`. Its id adds `/` and the id of its first child, and from protocol level 12
    /// on `@` and a UUID.
    private static let swiftBatchType = "raftoral/children"

    private let workflowID: String
    private let type: String
    /// Of a call.
    package let object: ObjectID?
    /// Empty: the run is no call, or its method is unknown.
    package let method: String
    /// Of an item of a map, from 0.
    package private(set) var itemNumber: Int?
    /// What a map has said of its batch.
    private var summary = ""

    /// - Parameter type: empty if it is unknown.
    package init(workflowID: String, type: String = "", method: String = "") {
        self.workflowID = workflowID
        self.method = method
        let isCall = type.isEmpty || ObjectID.isCall(workflowID, type: type)
        object = isCall ? ObjectID.text(ofCall: workflowID).flatMap { ObjectID($0) } : nil
        if object == nil, let item = Self.item(workflowID), type.isEmpty || type == item.function {
            self.type = item.function
            itemNumber = item.number
        } else if type.isEmpty, workflowID.hasPrefix("\(Self.swiftBatchType)/") {
            self.type = Self.swiftBatchType
        } else {
            self.type = type.isEmpty && Self.batch(workflowID) != nil ? SDKName.mapName : type
        }
    }

    package init(_ start: Temporal.StartChildWorkflowExecutionInitiatedEventAttributes) {
        let isCall = ObjectID.isCall(start.workflowID, type: start.workflowType.name)
        self.init(
            workflowID: start.workflowID, type: start.workflowType.name,
            method: isCall ? CallPart.method(header: start.header, input: start.input) : "")
    }

    /// - Parameter start: its first event, which has the method of a call whose state lacks it.
    package init(_ run: Execution, start: Temporal.WorkflowExecutionStartedEventAttributes? = nil) {
        var method = run.call.method
        if method.isEmpty, run.call.isOne, let start {
            method = CallPart.method(header: start.header, input: start.input)
        }
        self.init(workflowID: run.request.workflowID, type: run.request.workflowType.name, method: method)
        if isBatch { summary = ValueText.summary(in: run.request.userMetadata) }
    }

    /// The run starts some items of a map, or some of the many children of a Swift run.
    package var isBatch: Bool { type == SDKName.mapName || type == Self.swiftBatchType }
    package var isOrdinary: Bool { object == nil && itemNumber == nil && !isBatch }

    /// Equal for all calls of a method, and for all runs of a function: `Section.hold`, `resize`.
    package var name: String {
        if type == Self.swiftBatchType { return "children" }
        guard let object else { return isBatch ? "map" : ValueText.line(type) }
        return ValueText.line(method.isEmpty ? object.className : "\(object.className).\(method)")
    }

    /// `Section("gig-a/1").hold`, `resize, item 17`, or the id of an ordinary run.
    package var text: String {
        if let object { return method.isEmpty ? object.title : "\(object.title).\(ValueText.line(method))" }
        if let itemNumber { return "\(name), item \(itemNumber)" }
        guard isBatch else { return workflowID }
        if type == Self.swiftBatchType {
            var first = Array(workflowID.utf8.dropFirst(type.utf8.count + 1))[...]
            let rest = first.dropLast(Self.uuidByteCount)
            if rest.last == UInt8(ascii: "@"), Self.isUUID(first.suffix(Self.uuidByteCount)) { first = rest.dropLast() }
            return "children, from \(ValueText.quoted(String(decoding: first, as: UTF8.self)))"
        }
        return summary.isEmpty ? "map, items from \(Self.batch(workflowID)?.first ?? 0)" : ValueText.line(summary)
    }

    /// `Section("gig-a/1").hold("a81", seats=2)`, `resize("a.png"), item 17`, or `checkout("o-17")`.
    /// - Parameter input: an encoded `Payloads`.
    package func text(with input: [UInt8]) -> String {
        if isBatch || object != nil && method.isEmpty { return text }
        if object != nil { return "\(text)(\(ValueText.arguments(input, droppingFirst: 1)))" }
        return "\(name)(\(ValueText.arguments(input)))" + (itemNumber.map { ", item \($0)" } ?? "")
    }

    /// Reads `map-KEY-from-FIRST`. The items of that map have the ids `FUNCTION-KEY-NUMBER`.
    package static func batch(_ workflowID: String) -> (key: String, first: Int)? {
        let bytes = Array(workflowID.utf8.prefix(80))
        let (key, rest) = (bytes.dropFirst(4).prefix(uuidByteCount), bytes.dropFirst(4 + uuidByteCount))
        guard bytes.starts(with: "map-".utf8), isKey(key), rest.starts(with: "-from-".utf8),
            let first = UInt32(String(decoding: rest.dropFirst(6), as: UTF8.self))
        else { return nil }
        return (String(decoding: key, as: UTF8.self), Int(first))
    }

    private static func item(_ workflowID: String) -> (function: String, number: Int)? {
        let bytes = Array(workflowID.utf8)
        guard let dash = bytes.lastIndex(of: UInt8(ascii: "-")), dash > uuidByteCount + 1,
            bytes[dash - uuidByteCount - 1] == UInt8(ascii: "-"), isKey(bytes[(dash - uuidByteCount)..<dash]),
            let number = UInt32(String(decoding: bytes[(dash + 1)...], as: UTF8.self))
        else { return nil }
        return (String(decoding: bytes[..<(dash - uuidByteCount - 1)], as: UTF8.self), Int(number))
    }

    /// Our SDKs derive their keys as UUIDs of version 5.
    private static func isKey(_ bytes: ArraySlice<UInt8>) -> Bool {
        isUUID(bytes) && bytes[bytes.startIndex + 14] == UInt8(ascii: "5")
    }

    private static func isUUID(_ bytes: ArraySlice<UInt8>) -> Bool {
        bytes.count == uuidByteCount
            && bytes.enumerated().allSatisfy {
                [8, 13, 18, 23].contains($0) ? $1 == UInt8(ascii: "-") : $1.hexDigitValue != nil
            }
    }
}

extension ObjectID {
    /// Such as `Section("gig-a/1")`.
    package var title: String { "\(ValueText.line(className))(\(ValueText.quoted(key)))" }
}

extension Execution {
    /// It reads no event. Empty: the run has an ordinary id.
    package var title: String {
        guard call.isOne || state.parent != nil else { return "" }
        let title = RunTitle(self)
        return title.isOrdinary ? "" : title.text
    }

    /// Also of an ordinary run. It lacks the arguments unless the first event is in memory.
    package var titleWithInput: String {
        guard history.has(1), case .workflowExecutionStartedEventAttributes(let start)? = history[1] else {
            return RunTitle(self).text
        }
        return RunTitle(self, start: start).text(with: start.input)
    }
}
