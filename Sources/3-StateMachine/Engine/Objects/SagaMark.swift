import RaftoralBase
import RaftoralEngineMessages

// A call of a saga belongs to the run that has made it, and to the resets of that run.
//
// A child that starts again derives the same keys as its former run, which a reset of the parent leaves running. Only one of the
// two may have the call: otherwise one could undo it while the other counts it as done.
extension SagaMark {
    /// Nil unless the caller has an open saga.
    init?(header: [UInt8]) {
        let fields = HeaderFields(header)
        guard let origin = fields[SDKName.sagaHeader] else { return nil }
        self.init(keys: CallerPart.hash(of: fields[HeaderFields.keysName] ?? ""), origin: CallerPart.hash(of: origin))
    }

    /// Callers with other keys have chosen the id, and share the call on purpose.
    func excludes(_ joiner: SagaMark?) -> Bool { joiner?.keys == keys && joiner?.origin != origin }
}
