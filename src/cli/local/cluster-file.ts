// cluster.json lists the nodes of a local cluster and their latest processes. Paths are derived from the file's location, so the
// directory can be renamed or copied. The nodes of a copied directory count as stopped.

import { renameSync, writeFileSync } from 'node:fs'
import { retryWhileBusySync } from '../../io/storage/files/node-busy-files.ts'
import {
  type ClusterJson,
  clusterFilePath,
  directoryIdentity,
  nodeDataDir,
  readClusterJson,
} from '../launch/cluster-json.ts'
import type { BrokerProcess } from '../launch/process-state.ts'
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
  process: BrokerProcess | null
}

export interface ParsedClusterFile {
  readonly nodes: readonly LocalNode[]
  /** If this directory was copied from another cluster, that cluster's node processes; otherwise null. */
  readonly copiedClusterProcesses: readonly LocalNode['process'][] | null
}

export function localNode(
  dataDir: string,
  node: Pick<LocalNode, 'id' | 'port' | 'process'> & Partial<Pick<LocalNode, 'kafkaPort'>>,
): LocalNode {
  const { id, port, kafkaPort = null, process } = node
  const directory = nodeDataDir(dataDir, id)
  return {
    id,
    port,
    kafkaPort,
    url: `${hasLocalTls(dataDir) ? 'wss' : 'ws'}://127.0.0.1:${port}`,
    dataDir: directory,
    logFile: `${directory}.log`,
    process,
  }
}

export function readClusterFile(dataDir: string): ParsedClusterFile {
  const { nodes: recorded, isCopy } = readClusterJson(dataDir)
  const nodes = recorded.map((node) => localNode(dataDir, isCopy ? { ...node, process: null } : node))
  return { nodes, copiedClusterProcesses: isCopy ? recorded.map((node) => node.process) : null }
}

export function writeClusterFile(dataDir: string, nodes: readonly LocalNode[]): void {
  const file = clusterFilePath(dataDir)
  const content: ClusterJson = { formatVersion: 1, directory: directoryIdentity(dataDir), nodes }
  writeFileSync(`${file}.tmp`, `${JSON.stringify(content, null, 2)}\n`)
  retryWhileBusySync(() => renameSync(`${file}.tmp`, file))
}
