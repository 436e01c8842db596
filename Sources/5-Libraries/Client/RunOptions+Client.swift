import RaftoralBase
import RaftoralCoreMessages
import RaftoralRuntime

extension RunOptions {
    /// Nil when all are defaults.
    static func make(_ options: StartOptions, for client: some WorkflowClient) throws(WorkflowCallError) -> RunOptions?
    {
        var memo: [String: Payload] = [:]
        for (key, value) in options.memo { memo[key] = try client.encode(value, "the memo \"\(key)\"") }
        var attributes: [String: Payload] = [:]
        for (name, value) in options.searchAttributes {
            do { attributes[name] = try JSON.encode(searchAttribute: value) } catch {
                throw .unreadable("the search attribute \"\(name)\": \(error)")
            }
        }
        let made = RunOptions(options, memo: memo, searchAttributes: attributes)
        return options.idReuse == .allow ? RunOptions.allowingReuse(made) : made
    }
}
