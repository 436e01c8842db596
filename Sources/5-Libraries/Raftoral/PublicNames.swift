// What `import Raftoral` brings besides the types of this module: all of the client and the worker, and the documented API of nodes.
// The client's file of this name says why one name of each module is imported as it is.
import RaftoralAccess
@_exported import struct RaftoralAccess.ClientSecurityFiles
@_exported import RaftoralClient
import RaftoralCluster
@_exported import enum RaftoralCluster.NodeIDSource
import RaftoralNode
@_exported import typealias RaftoralNode.NodeConfiguration
import RaftoralRaft
@_exported import class RaftoralStorage.MemoryDisk
import RaftoralTransport
@_exported import RaftoralWorker

public typealias Node = RaftoralNode.Node
public typealias ArchiveConfiguration = RaftoralCluster.ArchiveConfiguration
public typealias NodeError = RaftoralCluster.NodeError
public typealias StartEvent = RaftoralCluster.StartEvent
public typealias SecurityFiles = RaftoralAccess.SecurityFiles
public typealias JWTSettings = RaftoralAccess.JWTSettings
public typealias LoadedSecurity = RaftoralAccess.LoadedSecurity
public typealias GRPCServer = RaftoralTransport.GRPCServer
public typealias TLSClientAuthentication = RaftoralTransport.TLSClientAuthentication

extension ClusterTransport {
    public typealias Message = RaftoralRaft.Message
    public typealias MessageKind = RaftoralRaft.MessageKind
}
