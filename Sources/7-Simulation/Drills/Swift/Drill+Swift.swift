import RaftoralSimulator

extension Drill {
    /// Remote owners play these, too.
    static let ofSwiftCode: [Drill] = [
        SwiftStage.drill("swiftSteps", SwiftCase.ofSteps + SwiftCase.ofPauses + SwiftCase.ofSagas),
        SwiftStage.drill("swiftMessages", SwiftCase.ofMessages + SwiftCase.ofChildren + SwiftCase.ofActivities),
        SwiftStage.drill("swiftJoins", SwiftCase.ofJoins),
        SwiftStage.drill("swiftRuns", SwiftCase.ofReplays + SwiftCase.ofCalls),
        SwiftStage.drill("swiftControls", SwiftCase.ofPausedRuns + SwiftCase.ofValidators + SwiftCase.ofOptions),
    ]

    static let ofSwift: [Drill] =
        ofSwiftCode + [
            client("swiftLists") { try await SwiftListDrill(client: $0).play() },
            client("swiftVariables") { try await SwiftVariableDrill($0).play() },
        ]
}
