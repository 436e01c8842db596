/// What the help says about a flag or an argument.
package struct Help: ExpressibleByStringInterpolation, Sendable {
    /// For what only the program itself passes.
    package static let hidden = Help("", isHidden: true)

    let text: String
    /// The default is the name of the flag.
    let valueName: String?
    /// Only `--help-hidden` lists it, and only if it has a text.
    let isHidden: Bool

    package init(_ text: String, valueName: String? = nil, isHidden: Bool = false) {
        self.text = text
        self.valueName = valueName
        self.isHidden = isHidden
    }

    package init(stringLiteral text: String) { self.init(text) }
}

/// What a shell offers as the value of a flag.
package enum ValueCompletion: Sendable {
    case file
    case directory
    case list([String])
}
