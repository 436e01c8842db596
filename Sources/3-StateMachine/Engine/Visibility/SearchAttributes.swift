import RaftoralTemporalMessages

/// Names and types of the search attributes that clients have registered. A run may have others.
public typealias SearchAttributeTypes = [String: Temporal.IndexedValueType]

extension Temporal.SearchAttributes {
    // Filters read the attributes of every run. These are the limits of Temporal's server.
    /// Search attributes of one run.
    static let countMax = 100
    /// The value of one search attribute.
    static let valueByteCountMax = 2 << 10
    /// All search attributes of one run.
    static let byteCountMax = 40 << 10

    /// SDKs read a value by the type that stands beside it. Clients without types leave it to the server.
    package mutating func addTypes(_ types: SearchAttributeTypes) {
        for (name, value) in indexedFields where value.metadata["type"] == nil {
            guard let type = types[name]?.name else { continue }
            indexedFields[name]?.metadata["type"] = Array(type.utf8)
        }
    }

    /// One value that SDKs cannot read breaks every list that has its run.
    /// - Parameter present: what the run has already. That may stay, even if it came before `Rules.checksSearchAttributes`.
    func problem(_ types: SearchAttributeTypes, present: Self? = nil) -> String? {
        var first: (name: String, problem: String)?
        for (name, value) in indexedFields where present?.indexedFields[name]?.data != value.data || !value.hasKnownForm
        {
            // Every node has to name the same one.
            guard first.map({ name < $0.name }) ?? true, let problem = value.problem(name, types[name]) else {
                continue
            }
            first = (name, problem)
        }
        return first?.problem ?? sizeProblem(present: present)
    }

    func sizeProblem(present: Self?) -> String? {
        if indexedFields.count > max(Self.countMax, present?.indexedFields.count ?? 0) {
            return "number of search attributes \(indexedFields.count) exceeds limit \(Self.countMax)"
        }
        guard byteCount > max(Self.byteCountMax, present?.byteCount ?? 0) else { return nil }
        return "total size of search attributes \(byteCount) exceeds size limit \(Self.byteCountMax)"
    }

    var byteCount: Int {
        indexedFields.reduce(0) { sum, field in
            field.value.metadata.reduce(sum + field.key.utf8.count + field.value.data.count) {
                $0 + $1.key.utf8.count + $1.value.count
            }
        }
    }
}

extension Temporal.Payload {
    /// A value that stands for none: null, or an empty list.
    var isNull: Bool { data.isEmpty || data.elementsEqual("null".utf8) || data.elementsEqual("[]".utf8) }

    package var statedType: Temporal.IndexedValueType? {
        metadata["type"].flatMap { Temporal.IndexedValueType(name: String(decoding: $0, as: UTF8.self)) }
    }

    private func hasEncoding(_ name: String) -> Bool { metadata["encoding"]?.elementsEqual(name.utf8) ?? false }

    /// False if its metadata would make SDKs fail on the value.
    fileprivate var hasKnownForm: Bool {
        hasEncoding("json/plain") && statedType.map { SearchAttributeValue(data)?.has($0) ?? false } ?? true
    }

    fileprivate func problem(_ name: String, _ registered: Temporal.IndexedValueType?) -> String? {
        if let problem = Validation.name(name, "The name of a search attribute") { return problem }
        guard data.count <= Temporal.SearchAttributes.valueByteCountMax else {
            return "search attribute \(name) value size \(data.count) exceeds size limit "
                + "\(Temporal.SearchAttributes.valueByteCountMax): put large values into the memo"
        }
        if data.isEmpty, metadata["encoding"] == nil || hasEncoding("binary/null") { return nil }
        guard hasEncoding("json/plain"), let value = SearchAttributeValue(data) else {
            return
                "invalid value for search attribute \(name): it must be a text, number, boolean or list in json/plain"
        }
        guard let type = [registered, statedType].compactMap({ $0 }).first(where: { !value.has($0) }) else {
            return nil
        }
        return "invalid value for search attribute \(name) of type \(type.name ?? ""): "
            + String(decoding: data.prefix(100), as: UTF8.self)
    }
}

extension Temporal.IndexedValueType {
    private static let named: [Self] = [.text, .keyword, .int, .double, .bool, .datetime, .keywordList]

    /// SDKs write `KeywordList` or `INDEXED_VALUE_TYPE_KEYWORD_LIST`.
    fileprivate init?(name: String) {
        if let type = Self.named.first(where: { $0.title == name }) {
            self = type
            return
        }
        let letters = name.lowercased().filter { $0 != "_" }
        let short = letters.hasPrefix("indexedvaluetype") ? String(letters.dropFirst(16)) : letters
        guard let type = Self.named.first(where: { $0.title.lowercased() == short }) else { return nil }
        self = type
    }

    public var name: String? { Self.named.contains(self) ? title : nil }
}
