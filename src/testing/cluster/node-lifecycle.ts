// The life cycle of an in-process node, shared by the test cluster and the simulation. A run, or incarnation, is one process
// lifetime, from a start to the next kill, crash or shutdown.
import type { Clock } from '../../base/clock.ts'
import { createNodeCpu } from '../../io/platform/node/node-cpu.ts'
import { createNodeMac, createSyncHashing } from '../../io/platform/node/node-crypto.ts'
import type { NodeId } from '../../model/ids.ts'
import { readConfig } from '../../server/config.ts'
import type { ConfigSource } from '../../server/config-sources.ts'
import type { Environment } from '../../server/node-environment.ts'
import { NodeServer, type NodeServerOptions } from '../../server/node-server.ts'
import {
  HaltableClock,
  MemoryMachine,
  MemoryProcess,
  type ProcessFailure,
} from '../process/memory-process.ts'
import type { ClusterTime } from '../time/cluster-time.ts'

export interface NodeIncarnation {
  /** 1 for the node's first start, incremented by each restart. */
  readonly number: number
  /** The server's clock. It tracks pending timers, and halts when the node's process ends. */
  readonly haltableClock: HaltableClock
  readonly process: MemoryProcess
  /** null until startup has completed. */
  server: NodeServer | null
}

export class NodeLifecycle<State extends { readonly clock: Clock }> {
  readonly machine = new MemoryMachine()
  /** The node's current incarnation; null while the node is down. */
  run: (NodeIncarnation & State) | null = null
  #startCount = 0

  /** @param onFail called if the server terminates its own process after a fatal error */
  begin(state: State, onFail: (failure: ProcessFailure) => void): NodeIncarnation & State {
    const process = new MemoryProcess({ machine: this.machine, onFail })
    const haltableClock = new HaltableClock(state.clock)
    this.run = { ...state, number: ++this.#startCount, haltableClock, process, server: null }
    return this.run
  }

  /** Terminates the node's process, like SIGKILL. The caller then releases its files and sockets. */
  end(): void {
    this.run?.haltableClock.halt()
    this.run?.process.kill()
    this.run = null
  }
}

/** Settings for a small journal. The default one is preallocated, which would cost every node of a test 80 MiB of memory or disk writes. */
export const SMALL_JOURNAL = {
  'log.journal.bytes': 512 * 1024,
  'log.journal.buffer.bytes': 256 * 1024,
} as const

type ServerOptions = Pick<NodeServerOptions, 'secret' | 'software'> & {
  readonly flags: ConfigSource
  /** Lets `advanceTime` move the node's clock forward. Without it, the clock behaves as in production. */
  readonly time?: ClusterTime | undefined
  readonly environment: Omit<Environment, 'clock' | 'process' | 'cpu' | 'hashing' | 'mac'>
}

export function startServer(
  run: NodeIncarnation,
  { flags, environment, time, ...rest }: ServerOptions,
): Promise<NodeServer> {
  const owner = { nodeId: Number(flags['node.id']), isAlive: () => !run.haltableClock.isHalted }
  return NodeServer.start({
    isNewAddress: run.number === 1,
    ...rest,
    config: readConfig({ flags: { ...SMALL_JOURNAL, ...flags }, environment: {}, file: null }),
    environment: {
      ...environment,
      clock: time?.clockFor(run.haltableClock, owner) ?? run.haltableClock,
      process: run.process,
      cpu: createNodeCpu(),
      hashing: createSyncHashing(),
      mac: createNodeMac(),
    },
  })
}

export function nodeName(id: NodeId): string {
  return `node-${id}`
}
