/// A number of bytes as people write and read it.
package enum ByteSize {
    /// The units are in lower case. As in Kubernetes, a unit without the letter i is decimal.
    private static let units: [String: Double] = [
        "": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "ki": 0x1p10, "mi": 0x1p20, "gi": 0x1p30, "ti": 0x1p40,
    ]

    /// Reads a text such as `512MiB` or `1.5 GB`. The caller checks the range.
    package static func parse(_ text: String) -> Double? {
        let number = text.prefix { $0.isASCII && $0.isNumber || $0 == "." }
        let unit = text.dropFirst(number.count).drop { $0 == " " }.lowercased()
        guard let value = Double(number), let factor = units[unit.hasSuffix("b") ? String(unit.dropLast()) : unit]
        else { return nil }
        return value * factor
    }

    /// Writes a text such as `1.5 GiB`, rounded down to a tenth of the unit.
    package static func text(_ byteCount: Int64) -> String {
        let names: [(unit: Int64, name: String)] = [
            (1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"),
        ]
        guard let (unit, name) = names.first(where: { byteCount >= $0.unit }) else { return "\(byteCount) B" }
        let tenths = byteCount % unit * 10 / unit
        return tenths == 0 ? "\(byteCount / unit) \(name)" : "\(byteCount / unit).\(tenths) \(name)"
    }
}
