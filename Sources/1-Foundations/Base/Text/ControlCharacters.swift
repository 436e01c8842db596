extension String {
    /// With what a terminal would obey written as JSON writes it, `\u001b` for example. What users and workflows say goes
    /// through here on its way to people. `keeping`: what the place of the text allows, as line ends do no harm in a message.
    package func escapingControls(keeping allowed: Set<Unicode.Scalar> = []) -> String {
        guard unicodeScalars.contains(where: { $0.isObeyedByTerminals && !allowed.contains($0) }) else { return self }
        var text = ""
        for scalar in unicodeScalars {
            switch scalar {
            case _ where !scalar.isObeyedByTerminals || allowed.contains(scalar): text.unicodeScalars.append(scalar)
            case "\n": text += "\\n"
            case "\r": text += "\\r"
            case "\t": text += "\\t"
            default:
                let digits = String(scalar.value, radix: 16)
                text += "\\u" + String(repeating: "0", count: max(0, 4 - digits.count)) + digits
            }
        }
        return text
    }
}

extension Unicode.Scalar {
    /// Controls, and what changes the direction in which the rest of the line is read.
    package var isObeyedByTerminals: Bool {
        switch value {
        case 0..<0x20, 0x7F..<0xA0, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }
}
