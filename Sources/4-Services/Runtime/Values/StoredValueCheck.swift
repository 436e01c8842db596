import RaftoralBase

/// Decodes the input of a workflow, and drops the value.
struct InputReader: Sendable {
    let read: @Sendable (Payload, ValueEncoder) throws -> Void

    init<Input: Sendable>(_: Input.Type) {
        read = { payload, values in _ = try values.decode(Input.self, payload) }
    }
}

// States and the inputs of schedules are stored outside of runs. The check before a deployment reads them as a new run would, with
// the highest version of the code, because an older one stays registered only for the runs that have begun with it.
extension WorkflowRegistry {
    /// Whether the code has a class of objects with this name.
    package func hasClass(_ name: String) -> Bool { objectClass(name) != nil }

    /// Why the next call of a key could not read this state. Nil: it could, or the code lacks the class.
    package func problem(withState stored: Payload, of className: String) -> String? {
        guard let objectClass = objectClass(className) else { return nil }
        return problem(with: stored, "the state", for: className) { try objectClass.readState($0) }
    }

    /// Why a run that a schedule starts with this input could not begin. Nil: it could.
    package func problem(withScheduledInput stored: Payload, of type: String) -> String? {
        guard let version = highestVersion(of: type), let definition = definition(type: type, version: version) else {
            return "workflow \"\(type)\" is not registered"
        }
        guard let reader = definition.inputReader else {
            return "\"\(type)\" is a class of objects, and a scheduled run is no call of a method"
        }
        let format = RunFormat.newest
        let values = ValueEncoder(
            isStrict: definition.strictness.holds(in: format), checksResults: format.namesCalls,
            changes: ChangedValues(logger: .silent), datesAsText: format.writesDatesAsText,
            keepsAllProperties: format.keepsAllProperties)
        return problem(with: stored, "the input", for: "workflow \"\(type)\" version \(version)") {
            try reader.read($0, values)
        }
    }

    private func objectClass(_ name: String) -> (any DurableObject.Type)? {
        highestVersion(of: name).flatMap { definition(type: name, version: $0) }?.swiftType as? any DurableObject.Type
    }

    private func problem(with stored: Payload, _ title: String, for code: String, read: (Payload) throws -> Void)
        -> String?
    {
        let plain: Payload
        do { plain = try codec?.plainOrRefused(stored) ?? stored } catch {
            return "the codec cannot decode \(title): \(describe(error))"
        }
        do { try read(plain.data.isEmpty ? .null : plain) } catch {
            return "\(title) does not fit \(code): \(JSON.explain(error))"
        }
        return nil
    }
}

extension DurableObject {
    fileprivate static func readState(_ plain: Payload) throws { _ = try TypedState<Self>(plain, losesNothing: true) }
}
