// Three node processes whose disks and ports can be broken while they run.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { freePorts } from '../../dist/cli/local/ports.js'
import { type Client, createClient } from '../../dist/client/node.js'
import { READY_MS, withCluster } from '../cluster.js'

const INJECTOR = fileURLToPath(new URL('fault-injector.cjs', import.meta.url))

/** fault-injector.cts describes the fields. */
export interface Fault {
  readonly syncMs?: number
  readonly hangs?: boolean
  readonly isClosed?: boolean
}

export interface BreakableCluster {
  readonly processes: LocalCluster
  readonly client: Client
  inject(nodeId: number, fault: Fault): void
}

export function withBreakableCluster<T>(
  settings: Readonly<Record<string, string>>,
  task: (cluster: BreakableCluster) => Promise<T>,
): Promise<T> {
  return withCluster(3, async (processes) => {
    const faultFileOf = (nodeId: number): string => join(processes.dataDir, `fault-${nodeId}.json`)
    const inject = (nodeId: number, fault: Fault): void => {
      writeFileSync(faultFileOf(nodeId), JSON.stringify(fault))
      processes.signal(nodeId, 'SIGWINCH')
    }
    // A node inherits the environment of this process.
    const { NODE_OPTIONS = '' } = process.env
    const kafkaPorts = (await freePorts(6)).filter((port) =>
      processes.nodes.every((node) => node.port !== port),
    )
    for (const { id } of processes.nodes) {
      processes.node(id).kafkaPort = kafkaPorts[id - 1]!
      process.env['NODE_OPTIONS'] = `${NODE_OPTIONS} --require ${JSON.stringify(INJECTOR)}`
      process.env['BENCH_FAULT_FILE'] = faultFileOf(id)
      processes.start(id, settings)
    }
    process.env['NODE_OPTIONS'] = NODE_OPTIONS
    await processes.whenReady(READY_MS)
    const client = createClient({ bootstrap: processes.bootstrap, log: null })
    try {
      return await task({ processes, client, inject })
    } finally {
      for (const { id } of processes.runningNodes()) inject(id, {})
      await client.close()
    }
  })
}
