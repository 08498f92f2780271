// cluster.json lists the nodes of a local cluster and their latest processes. Paths are derived from the file's location, so the
// directory can be renamed or copied. The nodes of a copied directory count as stopped.

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { hasLocalTls } from './local-tls.ts'

export interface LocalNode {
  readonly id: number
  readonly url: string
  readonly port: number
  /** The Kafka listener's port, or null. Release 0.1.0 did not write this field. */
  kafkaPort: number | null
  readonly dataDir: string
  readonly logFile: string
  /** The node's latest process; null if it was never started. */
  process: { readonly pid: number; readonly bootId: string; readonly startTime: string } | null
}

interface ClusterFile {
  readonly formatVersion: 1
  /** The directory's device and inode, to detect copies. Release 0.1.0 did not write this field. */
  readonly directory?: string
  /** The paths in these entries are written only for release 0.1.0; later releases derive them from the directory. */
  readonly nodes: readonly LocalNode[]
}

export interface ParsedClusterFile {
  readonly nodes: readonly LocalNode[]
  /** If this directory was copied from another cluster, that cluster's node processes; otherwise null. */
  readonly copiedClusterProcesses: readonly LocalNode['process'][] | null
}

export function clusterFilePath(dataDir: string): string {
  return join(dataDir, 'cluster.json')
}

export function localNode(
  dataDir: string,
  node: Pick<LocalNode, 'id' | 'port' | 'process'> & Partial<Pick<LocalNode, 'kafkaPort'>>,
): LocalNode {
  const { id, port, kafkaPort = null, process } = node
  const name = `node-${id}`
  return {
    id,
    port,
    kafkaPort,
    url: `${hasLocalTls(dataDir) ? 'wss' : 'ws'}://127.0.0.1:${port}`,
    dataDir: join(dataDir, name),
    logFile: join(dataDir, `${name}.log`),
    process,
  }
}

export function readClusterFile(dataDir: string): ParsedClusterFile {
  const content = JSON.parse(readFileSync(clusterFilePath(dataDir), 'utf8')) as ClusterFile
  if (content.formatVersion !== 1)
    throw new Error(`format version ${String(content.formatVersion)} is not known`)
  const isCopy = isCopyOf(content, dataDir)
  const nodes = content.nodes.map(({ id, port, kafkaPort, process }) =>
    localNode(dataDir, {
      id,
      port,
      kafkaPort,
      process: process !== null && !isCopy && isNodeProcess(process) ? process : null,
    }),
  )
  return { nodes, copiedClusterProcesses: isCopy ? content.nodes.map((node) => node.process) : null }
}

export function writeClusterFile(dataDir: string, nodes: readonly LocalNode[]): void {
  const file = clusterFilePath(dataDir)
  const content: ClusterFile = { formatVersion: 1, directory: directoryIdentity(dataDir), nodes }
  writeFileSync(`${file}.tmp`, `${JSON.stringify(content, null, 2)}\n`)
  renameSync(`${file}.tmp`, file)
}

/** The directory's device and inode, which survive a rename but differ in a copy. */
function directoryIdentity(path: string): string {
  const { dev, ino } = statSync(path, { bigint: true })
  return `${dev}:${ino}`
}

function isCopyOf({ directory, nodes }: ClusterFile, dataDir: string): boolean {
  const here = directoryIdentity(dataDir)
  if (directory !== undefined) return directory !== here
  const written = nodes[0] === undefined ? dataDir : dirname(nodes[0].dataDir)
  return existsSync(written) && directoryIdentity(written) !== here
}

/** Guards against pid reuse on systems that do not report a process's start time, by checking its command line. */
function isNodeProcess({ pid, startTime }: NonNullable<LocalNode['process']>): boolean {
  if (startTime !== '' || process.platform === 'win32') return true
  try {
    return / serve .*--node-id /.test(
      execFileSync('ps', ['-o', 'args=', '-p', String(pid)], { encoding: 'utf8' }),
    )
  } catch {
    // ps exits with 1 if the process does not exist.
    return false
  }
}
