import RaftoralBase
import RaftoralMessages
import RaftoralRuntime

extension RunOptions {
    /// Nil when all are defaults.
    init?(_ options: StartOptions, for client: some WorkflowClient) throws(WorkflowCallError) {
        var memo: [String: Payload] = [:]
        for (key, value) in options.memo { memo[key] = try client.encode(value, "the memo \"\(key)\"") }
        var attributes: [String: Payload] = [:]
        for (name, value) in options.searchAttributes {
            do { attributes[name] = try JSON.encode(searchAttribute: value) } catch {
                throw .unreadable("the search attribute \"\(name)\": \(error)")
            }
        }
        self.init(options, memo: memo, searchAttributes: attributes)
    }
}
