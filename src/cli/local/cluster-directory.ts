// The files in a local cluster's directory. cluster.json lists the nodes and their latest processes. Paths are derived from its location,
// so the directory can be renamed or copied, and the nodes of a copy count as stopped.
//
// The cluster may share its directory with unrelated files, as with `--data-dir .`, and must not overwrite or delete those.
//
// A local cluster is one that `vltava cluster up` runs on this machine. It may include a gateway, the process that serves topics over HTTP.
// It uses TLS if its directory has a tls/ directory (`hasLocalTls`).
import { lstatSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { GIT_IGNORE_NAME, GIT_IGNORE_TEXT } from '../../io/storage/directory/git-ignore.ts'
import { retryWhileBusySync } from '../../io/storage/files/node-busy-files.ts'
import { mayExist } from '../../server/security/input-files.ts'
import { type BrokerProcess, stopFilePath } from '../launch/broker-identity.ts'
import {
  type ClusterJson,
  clusterFilePath,
  directoryIdentity,
  nodeDataDir,
  type RecordedGateway,
  readClusterJson,
} from '../launch/cluster-json.ts'
import { localCaFileOf } from '../terminal/security-options.ts'
import { UsageError } from '../terminal/terminal.ts'
import { hasLocalTls } from './local-tls.ts'

/** The gateway is started, verified and stopped as a node with this id, which no broker has. */
export const GATEWAY_ID = 0

export interface LocalNode {
  readonly id: number
  readonly url: string
  readonly port: number
  /** The Kafka listener's port; null if the listener is off, and undefined until `cluster up` has chosen. */
  kafkaPort: number | null | undefined
  readonly dataDir: string
  readonly logFile: string
  /** The node's latest process; null if it was never started. */
  process: BrokerProcess | null
}

export interface ParsedClusterFile {
  readonly nodes: readonly LocalNode[]
  readonly gateway: LocalNode | null
  /** Set by `cluster up --no-finalize`: the cluster writes no format that would prevent a return to release 0.6.0. */
  readonly neverFinalizes: boolean
  /** If this directory was copied from another cluster, that cluster's node processes; otherwise null. */
  readonly copiedClusterProcesses: readonly LocalNode['process'][] | null
}

export function localNode(
  dataDir: string,
  { id, port, kafkaPort, process }: ClusterJson['nodes'][number],
): LocalNode {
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

/** Its `dataDir` is never created; it only names the file of a stop request. */
export function localGateway(dataDir: string, { port, process }: RecordedGateway): LocalNode {
  const path = join(dataDir, 'gateway')
  const url = `http://127.0.0.1:${port}`
  return { id: GATEWAY_ID, port, kafkaPort: null, url, dataDir: path, logFile: `${path}.log`, process }
}

export function nameOf({ id }: LocalNode, kind: 'Broker' | 'Node' = 'Broker'): string {
  return id === GATEWAY_ID ? 'The gateway' : `${kind} ${id}`
}

export function kafkaAddressOf({ kafkaPort = null }: LocalNode): string | null {
  return kafkaPort === null ? null : `127.0.0.1:${kafkaPort}`
}

export function readClusterFile(dataDir: string): ParsedClusterFile {
  const { nodes: recorded, gateway, neverFinalizes, isCopy } = readClusterJson(dataDir)
  const own = <T>(node: T): T => (isCopy ? { ...node, process: null } : node)
  return {
    nodes: recorded.map((node) => localNode(dataDir, own(node))),
    gateway: gateway === undefined ? null : localGateway(dataDir, own(gateway)),
    neverFinalizes,
    copiedClusterProcesses: isCopy ? recorded.map((node) => node.process) : null,
  }
}

export function writeClusterFile(
  dataDir: string,
  nodes: readonly LocalNode[],
  gateway: LocalNode | null = null,
  neverFinalizes = false,
): void {
  const file = clusterFilePath(dataDir)
  const content: ClusterJson = {
    formatVersion: 1,
    directory: directoryIdentity(dataDir),
    nodes: nodes.map(({ id, port, kafkaPort, process }) => ({ id, port, kafkaPort, process })),
    ...(gateway !== null && { gateway: { port: gateway.port, process: gateway.process } }),
    ...(neverFinalizes && { neverFinalizes }),
  }
  writeFileSync(`${file}.tmp`, `${JSON.stringify(content, null, 2)}\n`)
  retryWhileBusySync(() => renameSync(`${file}.tmp`, file))
}

/** While this file exists, the cluster's nodes start with authentication and ACLs enabled. */
function authEnabledMarkerPath(dataDir: string): string {
  return join(dataDir, 'locked')
}

export function secretFilePath(dataDir: string): string {
  return join(dataDir, 'cluster.secret')
}

export function requiresAuth(dataDir: string): boolean {
  // A marker that cannot be checked, for example for lack of permission, counts as present.
  return mayExist(authEnabledMarkerPath(dataDir))
}

export function enableAuth(dataDir: string): void {
  writeFileSync(
    authEnabledMarkerPath(dataDir),
    'While this file exists, the brokers start with logins and rules.\n',
  )
}

export function authSettings(dataDir: string): Readonly<Record<string, string>> {
  return requiresAuth(dataDir) ? { login: 'required', authorizer: 'on', 'super.users': 'User:admin' } : {}
}

export function loginInstructions(
  { dataDir, bootstrap }: { readonly dataDir: string; readonly bootstrap: string },
  platform: NodeJS.Platform = process.platform,
): string {
  const intro =
    "Clients need a login (Kafka's: security.protocol=SASL_SSL) and rules. Make the super user once, and log in"
  if (platform === 'win32') {
    const quote = (text: string): string => `'${text.replaceAll("'", "''")}'`
    return [
      `${intro} (PowerShell):`,
      `  $env:VLTAVA_BOOTSTRAP = ${quote(bootstrap)}; $env:VLTAVA_CA = ${quote(localCaFileOf(dataDir))}`,
      `  vltava user create admin --cluster-secret-file ${quote(secretFilePath(dataDir))} | Out-File -NoClobber -Encoding ascii admin.password`,
      `  $env:VLTAVA_USER = 'admin'; $env:VLTAVA_PASSWORD_FILE = "$PWD\\admin.password"`,
    ].join('\n')
  }
  return [
    `${intro}:`,
    `  export VLTAVA_BOOTSTRAP=${bootstrap} VLTAVA_CA=${JSON.stringify(localCaFileOf(dataDir))}`,
    `  (umask 077; set -C; vltava user create admin --cluster-secret-file ${JSON.stringify(secretFilePath(dataDir))} > admin.password)`,
    '  export VLTAVA_USER=admin VLTAVA_PASSWORD_FILE=$PWD/admin.password',
  ].join('\n')
}

const tlsDirectory = (dataDir: string): string => dirname(localCaFileOf(dataDir))

/** A new cluster would write its certificates into an existing tls/ directory, so that is a usage error. */
export function rejectUnrelatedTlsDirectory(dataDir: string): void {
  if (!hasLocalTls(dataDir)) return
  throw new UsageError(`--data-dir: ${tlsDirectory(dataDir)} belongs to no cluster; name another directory`)
}

interface DeletedFiles {
  /** The files and directories that existed. */
  readonly paths: readonly string[]
  /** Whether the cluster's directory was then empty, and was deleted too. */
  readonly isDirectoryDeleted: boolean
}

/** Deletes the files of a stopped cluster. */
export function deleteClusterFiles(cluster: {
  readonly dataDir: string
  readonly nodes: readonly LocalNode[]
  readonly gateway: LocalNode | null
}): DeletedFiles {
  const { dataDir, nodes, gateway } = cluster
  const paths = [
    ...nodes.flatMap((node) => [node.dataDir, node.logFile, stopFilePath(node.dataDir)]),
    ...(gateway === null ? [] : [gateway.logFile, stopFilePath(gateway.dataDir)]),
    tlsDirectory(dataDir),
    authEnabledMarkerPath(dataDir),
    secretFilePath(dataDir),
    `${clusterFilePath(dataDir)}.tmp`,
    // Delete cluster.json last, so that an interrupted deletion can be retried.
    clusterFilePath(dataDir),
  ].filter((path) => lstatSync(path, { throwIfNoEntry: false }) !== undefined)
  for (const path of paths) removeTree(path)
  const isDirectoryDeleted = readdirSync(dataDir).every((name) => isOwnGitIgnore(dataDir, name))
  if (isDirectoryDeleted) removeTree(dataDir)
  return { paths, isDirectoryDeleted }
}

/**
 * Whether this is the .gitignore that the cluster wrote. It is deleted only with the whole directory, because a later cluster in an
 * existing directory would not write it again.
 */
function isOwnGitIgnore(dataDir: string, name: string): boolean {
  const path = join(dataDir, name)
  return (
    name === GIT_IGNORE_NAME && lstatSync(path).isFile() && readFileSync(path, 'utf8') === GIT_IGNORE_TEXT
  )
}

/** Retries, because on Windows a virus scanner may have a file open. In Node 20, `maxRetries` misses a busy directory. */
export function removeTree(path: string): void {
  retryWhileBusySync(() => rmSync(path, { recursive: true, force: true, maxRetries: 2 }))
}
