// What `import RaftoralClient` brings besides the types of this module: the documented API, and nothing else.
//
// A program sees the members of a type only when the module that declares them is imported too. One name of each module is
// therefore imported as it is. All others are aliases: where a program imports a type of the same name from elsewhere,
// the compiler says that the name is ambiguous, while an import of ours would silently win.
import RaftoralBase
@_exported import struct RaftoralBase.HostPort
import RaftoralClusterClient
@_exported import func RaftoralClusterClient.nextNodeID
import RaftoralCoreMessages
@_exported import struct RaftoralCoreMessages.StartWorkflowRequest
import RaftoralCredentials
@_exported import struct RaftoralCredentials.ClientSecurityFiles
import RaftoralProtobuf
@_exported import protocol RaftoralProtobuf.ProtobufMapped
import RaftoralReactor
@_exported import struct RaftoralReactor.ReactorError
import RaftoralRuntime
@_exported import struct RaftoralRuntime.WorkflowRegistry
import RaftoralTelemetry
@_exported import class RaftoralTelemetry.MetricsRegistry
import RaftoralTransport
@_exported import enum RaftoralTransport.GRPCCode

// MARK: - Clusters

public typealias DiscoveredPeer = RaftoralClusterClient.DiscoveredPeer
public typealias EventLoop = RaftoralReactor.EventLoop
public typealias RaftoralLogger = RaftoralTelemetry.RaftoralLogger
public typealias NodeID = RaftoralBase.NodeID
public typealias GroupID = RaftoralBase.GroupID

// MARK: - Files of certificates and tokens

public typealias SecurityFailure = RaftoralCredentials.SecurityFailure

// MARK: - Limits

public typealias Limits = RaftoralBase.Limits
public typealias AdminLimits = RaftoralBase.AdminLimits
public typealias ClientLimits = RaftoralBase.ClientLimits
public typealias CodecLimits = RaftoralBase.CodecLimits
public typealias LogLimits = RaftoralBase.LogLimits
public typealias NodeLimits = RaftoralBase.NodeLimits
public typealias RaftLimits = RaftoralBase.RaftLimits
public typealias ReactorLimits = RaftoralBase.ReactorLimits
public typealias StateLimits = RaftoralBase.StateLimits
public typealias TelemetryLimits = RaftoralBase.TelemetryLimits
public typealias TraceLimits = RaftoralBase.TraceLimits
public typealias WireLimits = RaftoralBase.WireLimits
public typealias WorkflowLimits = RaftoralBase.WorkflowLimits

// MARK: - Workflows

public typealias Workflow = RaftoralRuntime.Workflow
public typealias TypedWorkflowContext = RaftoralRuntime.TypedWorkflowContext
public typealias WorkflowSignal = RaftoralRuntime.WorkflowSignal
public typealias QueryDefinition = RaftoralRuntime.QueryDefinition
public typealias UpdateDefinition = RaftoralRuntime.UpdateDefinition
public typealias WorkflowSaga = RaftoralRuntime.WorkflowSaga
public typealias WorkflowChoice = RaftoralRuntime.WorkflowChoice
public typealias TimeoutExceeded = RaftoralRuntime.TimeoutExceeded
public typealias WorkflowContext = RaftoralRuntime.WorkflowContext
public typealias WorkflowVariable = RaftoralRuntime.WorkflowVariable
public typealias WorkflowFailure = RaftoralRuntime.WorkflowFailure
public typealias WorkflowMisuse = RaftoralRuntime.WorkflowMisuse
public typealias WorkflowStatus = RaftoralBase.WorkflowStatus
public typealias Attempt = RaftoralRuntime.Attempt
public typealias StepMiddleware = RaftoralRuntime.StepMiddleware
public typealias StepReplacement = RaftoralRuntime.StepReplacement
public typealias StepExecutor = RaftoralRuntime.StepExecutor
public typealias StepFailed = RaftoralRuntime.StepFailed
public typealias StepTimedOut = RaftoralRuntime.StepTimedOut
public typealias StepToken = RaftoralRuntime.StepToken
public typealias RetryLater = RaftoralRuntime.RetryLater
public typealias RetryPolicy = RaftoralRuntime.RetryPolicy
public typealias OnMaxAttempts = RaftoralBase.OnMaxAttempts
public typealias BoundStep = RaftoralRuntime.BoundStep
public typealias CompensationFailed = RaftoralRuntime.CompensationFailed
public typealias NonRetryable = RaftoralRuntime.NonRetryable
public typealias TraceContext = RaftoralBase.TraceContext
public typealias Payload = RaftoralBase.Payload
public typealias PayloadCodec = RaftoralRuntime.PayloadCodec
public typealias PayloadStore = RaftoralRuntime.PayloadStore
public typealias FolderPayloadStore = RaftoralRuntime.FolderPayloadStore
public typealias ParentEndPolicy = RaftoralRuntime.ParentEndPolicy
public typealias StartOptions = RaftoralRuntime.StartOptions
public typealias WorkflowLimit = RaftoralRuntime.WorkflowLimit
public typealias WorkflowKey = RaftoralRuntime.WorkflowKey
public typealias WorkflowSchedule = RaftoralRuntime.WorkflowSchedule
public typealias StepQueue = RaftoralRuntime.StepQueue
public typealias DurableObject = RaftoralRuntime.DurableObject
public typealias ObjectClass = RaftoralRuntime.ObjectClass
public typealias ObjectContext = RaftoralRuntime.ObjectContext
public typealias ObjectMethod = RaftoralRuntime.ObjectMethod
public typealias ObjectMethods = RaftoralRuntime.ObjectMethods
public typealias RunID = RaftoralBase.RunID

// MARK: - Calls of proto/raftoral.proto

public typealias WireMessage = RaftoralProtobuf.WireMessage
public typealias CallKind = RaftoralClusterClient.CallKind
public typealias GRPCStatus = RaftoralTransport.GRPCStatus
public typealias WorkflowServicePath = RaftoralCoreMessages.WorkflowServicePath
public typealias VariableServicePath = RaftoralCoreMessages.VariableServicePath
public typealias ClusterServicePath = RaftoralCoreMessages.ClusterServicePath
public typealias RunOptions = RaftoralCoreMessages.RunOptions
public typealias StartWorkflowResponse = RaftoralCoreMessages.StartWorkflowResponse
public typealias GetWorkflowResultRequest = RaftoralCoreMessages.GetWorkflowResultRequest
public typealias GetWorkflowResultResponse = RaftoralCoreMessages.GetWorkflowResultResponse
public typealias DescribeWorkflowRequest = RaftoralCoreMessages.DescribeWorkflowRequest
public typealias DescribeWorkflowResponse = RaftoralCoreMessages.DescribeWorkflowResponse
public typealias TerminateWorkflowRequest = RaftoralCoreMessages.TerminateWorkflowRequest
public typealias TerminateWorkflowResponse = RaftoralCoreMessages.TerminateWorkflowResponse
public typealias DeleteWorkflowRequest = RaftoralCoreMessages.DeleteWorkflowRequest
public typealias DeleteWorkflowResponse = RaftoralCoreMessages.DeleteWorkflowResponse
public typealias SignalWorkflowRequest = RaftoralCoreMessages.SignalWorkflowRequest
public typealias SignalWorkflowResponse = RaftoralCoreMessages.SignalWorkflowResponse
public typealias CancelWorkflowRequest = RaftoralCoreMessages.CancelWorkflowRequest
public typealias CancelWorkflowResponse = RaftoralCoreMessages.CancelWorkflowResponse
public typealias GetWorkflowProgressRequest = RaftoralCoreMessages.GetWorkflowProgressRequest
public typealias GetWorkflowProgressResponse = RaftoralCoreMessages.GetWorkflowProgressResponse
public typealias QueryWorkflowRequest = RaftoralCoreMessages.QueryWorkflowRequest
public typealias QueryWorkflowResponse = RaftoralCoreMessages.QueryWorkflowResponse
public typealias UpdateWorkflowRequest = RaftoralCoreMessages.UpdateWorkflowRequest
public typealias UpdateWorkflowResponse = RaftoralCoreMessages.UpdateWorkflowResponse
public typealias ListWorkflowsRequest = RaftoralCoreMessages.ListWorkflowsRequest
public typealias ListWorkflowsResponse = RaftoralCoreMessages.ListWorkflowsResponse
public typealias WorkflowCount = RaftoralCoreMessages.WorkflowCount
public typealias WorkflowSummary = RaftoralCoreMessages.WorkflowSummary
public typealias CheckpointSummary = RaftoralCoreMessages.CheckpointSummary
public typealias PutRequest = RaftoralCoreMessages.PutRequest
public typealias PutResponse = RaftoralCoreMessages.PutResponse
public typealias GetRequest = RaftoralCoreMessages.GetRequest
public typealias GetResponse = RaftoralCoreMessages.GetResponse
public typealias DeleteRequest = RaftoralCoreMessages.DeleteRequest
public typealias DeleteResponse = RaftoralCoreMessages.DeleteResponse
public typealias CompareAndSwapRequest = RaftoralCoreMessages.CompareAndSwapRequest
public typealias CompareAndSwapResponse = RaftoralCoreMessages.CompareAndSwapResponse
public typealias ClusterStatusRequest = RaftoralCoreMessages.ClusterStatusRequest
public typealias ClusterStatusResponse = RaftoralCoreMessages.ClusterStatusResponse
public typealias ClusterMember = RaftoralCoreMessages.ClusterMember
public typealias RemoveRequest = RaftoralCoreMessages.RemoveRequest
public typealias RemoveResponse = RaftoralCoreMessages.RemoveResponse
public typealias TransferLeaderRequest = RaftoralCoreMessages.TransferLeaderRequest
public typealias TransferLeaderResponse = RaftoralCoreMessages.TransferLeaderResponse
public typealias DiscoveryRequest = RaftoralCoreMessages.DiscoveryRequest
public typealias DiscoveryResponse = RaftoralCoreMessages.DiscoveryResponse

// MARK: - Own clocks, disks and networks

public typealias Environment = RaftoralBase.Environment
public typealias Nanoseconds = RaftoralBase.Nanoseconds
public typealias LoopBound = RaftoralBase.LoopBound

extension Environment {
    public typealias Clock = RaftoralBase.Clock
    public typealias Network = RaftoralBase.Network
    public typealias Connection = RaftoralBase.Connection
    public typealias Disk = RaftoralBase.Disk
    public typealias Work = RaftoralBase.Work
}
