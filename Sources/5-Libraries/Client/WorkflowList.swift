import RaftoralRuntime

/// The workflows of a node or a worker, one in each line. `if`, `switch` and `for` may choose them.
@resultBuilder
public enum WorkflowList {
    public static func buildExpression(_ workflow: any Workflow) -> [any Workflow] { [workflow] }
    public static func buildBlock(_ parts: [any Workflow]...) -> [any Workflow] { parts.flatMap { $0 } }
    @_disfavoredOverload
    public static func buildBlock(_ workflows: any Workflow...) -> [any Workflow] { workflows }
    public static func buildOptional(_ part: [any Workflow]?) -> [any Workflow] { part ?? [] }
    public static func buildEither(first part: [any Workflow]) -> [any Workflow] { part }
    public static func buildEither(second part: [any Workflow]) -> [any Workflow] { part }
    public static func buildArray(_ parts: [[any Workflow]]) -> [any Workflow] { parts.flatMap { $0 } }
}
