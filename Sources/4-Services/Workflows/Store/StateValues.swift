import RaftoralBase
import RaftoralStorage

extension StateValue {
    @inline(__always) package static func int(_ value: some BinaryInteger) -> Self { .integer(Int64(value)) }
    package static func index(_ index: LogIndex) -> Self { .number(index.rawValue) }
}
