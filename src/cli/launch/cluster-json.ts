// Reads cluster.json, in which `vltava cluster up` records the ports and processes of a local cluster's nodes. A command that names no
// cluster finds the local one through it. The file may have come with a cloned repository, so its ids, ports and pids are validated, and
// its URLs are never used.
import { existsSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, parse, resolve } from 'node:path'
import { type BrokerProcess, processState } from './broker-identity.ts'
import { requestReadyz } from './readyz-request.ts'

const PORT_MAX = 65_535
const ID_MAX = 2 ** 31 - 1

interface RecordedNode {
  readonly id: number
  readonly port: number
  /** null if the listener is off. It is absent until `cluster up` has chosen, and in a file of release 0.1.0. */
  readonly kafkaPort?: number | null | undefined
  /** Read only from a file of release 0.1.0, where it stands in for `directory`. */
  readonly dataDir?: string
  readonly process: BrokerProcess | null
}

export type RecordedGateway = Pick<RecordedNode, 'port' | 'process'>

export interface ClusterJson {
  readonly formatVersion: 1
  /** The directory's device and inode, to detect copies. Release 0.1.0 did not write this field. */
  readonly directory?: string
  readonly nodes: readonly RecordedNode[]
  /** Set by `cluster up --gateway`. */
  readonly gateway?: RecordedGateway | undefined
  /** Set by `cluster up --no-finalize`: the cluster writes no format that would prevent a return to release 0.6.0. */
  readonly neverFinalizes?: boolean
}

export function clusterFilePath(dataDir: string): string {
  return join(dataDir, 'cluster.json')
}

export function nodeDataDir(dataDir: string, id: number): string {
  return join(dataDir, `node-${id}`)
}

export function readClusterJson(
  dataDir: string,
): Pick<ClusterJson, 'nodes' | 'gateway'> & { readonly neverFinalizes: boolean; readonly isCopy: boolean } {
  const path = clusterFilePath(dataDir)
  if (!statSync(path).isFile()) throw new Error('it is not a regular file')
  const content = JSON.parse(readFileSync(path, 'utf8')) as ClusterJson
  if (content.formatVersion !== 1)
    throw new Error(`format version ${String(content.formatVersion)} is not known`)
  if (!Array.isArray(content.nodes) || content.nodes.length === 0) throw new Error('it lists no nodes')
  if (!content.nodes.every(isValidNode)) throw new Error('a node has an invalid id, port or process')
  const { nodes, gateway } = content
  if (gateway !== undefined && !isValidNode({ ...gateway, id: 1 }))
    throw new Error('the gateway has an invalid port or process')
  return {
    nodes,
    gateway,
    neverFinalizes: content.neverFinalizes === true,
    isCopy: isCopyOf(content, dataDir),
  }
}

/** The directory's device and inode, which survive a rename but differ in a copy. */
export function directoryIdentity(path: string): string {
  const { dev, ino } = statSync(path, { bigint: true })
  return `${dev}:${ino}`
}

function isValidNode({ id, port, process: broker }: RecordedNode): boolean {
  const isUpTo = (value: number, max: number): boolean => Number.isInteger(value) && value > 0 && value <= max
  if (!isUpTo(id, ID_MAX) || !isUpTo(port, PORT_MAX)) return false
  if (broker === null) return true
  // kill(2) takes 0 and negative pids for whole groups of processes.
  // The launch id is a random value that the broker got on its command line, and that identifies its process.
  return (
    isUpTo(broker.pid, ID_MAX) && (broker.launchId === undefined || /^[0-9a-f]{32}$/.test(broker.launchId))
  )
}

function isCopyOf({ directory, nodes }: ClusterJson, dataDir: string): boolean {
  const here = directoryIdentity(dataDir)
  if (directory !== undefined) return directory !== here
  const written = dirname(nodes[0]!.dataDir!)
  // A rename stays on its volume. Do not look at another one: Windows logs in to the host of a UNC path.
  if (parse(written).root.toLowerCase() !== parse(dataDir).root.toLowerCase()) return true
  return existsSync(written) && directoryIdentity(written) !== here
}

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
  // A string means that nothing has responded in time, or that the response is not from a Vltava node.
  if (typeof response === 'string') return null
  return `Using the local cluster of this directory (${host}:${runningPorts[0]}). Another cluster responds at ${host}:${defaultPort}; to use that one, pass ${remedy}.`
}
