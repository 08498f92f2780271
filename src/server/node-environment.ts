import type { Clock, Timer } from '../base/clock.ts'
import type { BackgroundCompressors, ChecksumsAndCodecs, Hashing, Mac } from '../base/cpu.ts'
import { type Log, type Logger, toLog } from '../base/log.ts'
import type { Process } from '../base/process.ts'
import type { Random } from '../base/random.ts'
import type { FrameListenerFactory } from '../io/net/frame-stream.ts'
import { TcpListenerFactory } from '../io/net/node/frame-listener.ts'
import { type ListenerCapacity, resolveCapacity } from '../io/net/node/listening.ts'
import { WsListenerFactory } from '../io/net/node/ws-listener.ts'
import { WsTransport } from '../io/net/node/ws-transport.ts'
import type { ListenerFactory, Transport } from '../io/net/transport.ts'
import { openNodeStore } from '../io/object-storage/node/open-store.ts'
import type { OpenObjectStore } from '../io/object-storage/store/object-store.ts'
import { awsEnvironment } from '../io/platform/node/aws-environment.ts'
import { createNodeClock } from '../io/platform/node/node-clock.ts'
import { createBackgroundCompressors, createNodeCpu } from '../io/platform/node/node-cpu.ts'
import { createNodeHashing, createNodeMac, createNodeRandom } from '../io/platform/node/node-crypto.ts'
import { tuneHeap } from '../io/platform/node/node-heap.ts'
import { createNodeProcess } from '../io/platform/node/node-process.ts'
import type { FileSystem } from '../io/storage/files/file-system.ts'
import { NodeFileSystem } from '../io/storage/files/node-file-system.ts'
import { splitFileDescriptorLimit } from '../model/file-descriptor-limits.ts'
import { budgetBytes, clientConnectionsMax } from '../model/memory-budgets.ts'

/** The injected dependencies of one node process. All its I/O, time and randomness go through them. */
export interface Environment {
  /** Time and timers. */
  readonly clock: Clock
  /** Random numbers for ids, jitter and secrets. */
  readonly random: Random
  /** Holds the data directory. */
  readonly fileSystem: FileSystem
  /** Opens the object stores for tiered topics, backups and restores. */
  readonly openObjectStore?: OpenObjectStore
  /** Opens connections to other nodes. */
  readonly transport: Transport
  /** Accepts connections from clients and other nodes. */
  readonly listeners: ListenerFactory
  /** Creates TCP listeners for Kafka clients; absent on an in-memory network. */
  readonly frameListeners?: FrameListenerFactory
  /** The connection and memory limits that all listeners share; absent on an in-memory network. */
  readonly listenerCapacity?: ListenerCapacity
  /** The identity and limits of the process, and its exit after a fatal error. */
  readonly process: Process
  /** Checksums and compression codecs. */
  readonly cpu: ChecksumsAndCodecs
  /** Compress batches on other threads for topics with a `compression.type`. Without them, `cpu` does it. */
  readonly backgroundCompressors?: BackgroundCompressors
  /** Cryptographic hashes for authentication. */
  readonly hashing: Hashing
  /** Message authentication codes that prove the cluster secret. */
  readonly mac: Mac
  /** Receives the events of the node. */
  readonly log: Log
  /** Tunes the garbage collector of the whole process until the node cancels it. */
  readonly tuneHeap?: () => Timer
}

/**
 * Creates the production environment.
 * @param logger from `createLogger`, or any logger that `createClient` accepts.
 */
export function createNodeEnvironment(logger: Logger): Environment {
  const log = toLog(logger)
  const clock = createNodeClock()
  const random = createNodeRandom()
  const process = createNodeProcess()
  const { descriptorsMax, memoryMaxBytes } = process
  const { connections, peerConnections } = splitFileDescriptorLimit(
    descriptorsMax,
    clientConnectionsMax(memoryMaxBytes),
  )
  const capacity = resolveCapacity({
    clock,
    log,
    connectionsMax: connections,
    peerConnectionsMin: peerConnections,
    requestsMaxBytes: budgetBytes('requests', memoryMaxBytes),
    receiveBuffersMaxBytes: budgetBytes('receive_buffers', memoryMaxBytes),
    outputBuffersMaxBytes: budgetBytes('output_buffers', memoryMaxBytes),
  })
  return {
    clock,
    random,
    openObjectStore: (url, access) =>
      openNodeStore(url, access, { clock, random, memoryMaxBytes, ...awsEnvironment() }),
    fileSystem: new NodeFileSystem(),
    transport: new WsTransport(clock, capacity.receiveBuffers),
    listeners: new WsListenerFactory({ clock, log, capacity }),
    frameListeners: new TcpListenerFactory({ clock, log, capacity }),
    listenerCapacity: capacity,
    process,
    cpu: createNodeCpu(),
    backgroundCompressors: createBackgroundCompressors(),
    hashing: createNodeHashing(),
    mac: createNodeMac(),
    log,
    tuneHeap: () => tuneHeap(process.memoryMaxBytes),
  }
}
