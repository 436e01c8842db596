// `import RaftoralWorker` brings all of the client, too.
@_exported import RaftoralClient
import RaftoralRemoteRuntime

public typealias WorkerError = RaftoralRemoteRuntime.WorkerError
