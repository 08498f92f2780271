// A command that names no cluster uses the local cluster that `vltava cluster up` has started, if there is one. This file finds it.
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { clusterFilePath, readClusterJson } from './cluster-json.ts'
import { processState } from './process-state.ts'
import { requestReadyz } from './readyz-request.ts'

/** Every command waits this long if a program at the default port accepts the connection and stays silent. */
const PROBE_TIMEOUT_MS = 500

export interface FoundCluster {
  readonly firstPort: number
  /** The loopback ports of the brokers that are proven to run. Any program may have taken the port of another broker. */
  readonly runningPorts: readonly number[]
}

/** Null if the directory has no readable cluster of this user. */
export function findLocalCluster(directory: string): FoundCluster | null {
  try {
    const dataDir = resolve(directory)
    // In a shared directory such as /tmp, another user must not choose where this user's credentials go.
    const { uid } = statSync(clusterFilePath(dataDir))
    if (uid !== (process.geteuid?.() ?? uid)) return null
    const { nodes, isCopy } = readClusterJson(dataDir)
    const running = nodes.filter(
      ({ process: broker }) => !isCopy && broker !== null && processState(broker) === 'running',
    )
    return { firstPort: nodes[0]!.port, runningPorts: running.map(({ port }) => port) }
  } catch {
    // The command may be meant for the default address, and `cluster status` reports a damaged file.
    return null
  }
}

/** The notice for a command that uses the local cluster, if a node of another one responds at the default port. */
export async function otherClusterNotice(
  { runningPorts }: FoundCluster,
  defaultPort: number,
  remedy: string,
): Promise<string | null> {
  if (runningPorts.includes(defaultPort)) return null
  const host = '127.0.0.1'
  const response = await requestReadyz({
    host,
    port: defaultPort,
    path: '/readyz',
    timeoutMs: PROBE_TIMEOUT_MS,
  })
  if (typeof response === 'string') return null
  return `Using the local cluster of this directory (${host}:${runningPorts[0]}). Another cluster responds at ${host}:${defaultPort}; to use that one, pass ${remedy}.`
}
