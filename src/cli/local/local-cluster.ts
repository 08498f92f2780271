// Starts, finds and stops a local cluster of real processes. Its directory holds the nodes' data directories and logs, the
// cluster secret, and cluster.json.
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { VltavaError } from '../../model/errors.ts'
import { nodeProcess, processIdentity } from '../../server/node-environment.ts'
import { packageFile } from '../../server/package-files.ts'
import { parseLockOwner } from '../../storage/directory/directory-lock.ts'
import { wallMs } from '../terminal/terminal.ts'
import {
  clusterFilePath,
  type LocalNode,
  localNode,
  type ParsedClusterFile,
  readClusterFile,
  writeClusterFile,
} from './cluster-file.ts'
import { lastLines } from './last-lines.ts'
import { authSettings, secretFilePath } from './local-lock.ts'
import { ensureLocalTls, hasLocalTls, localTlsSettings } from './local-tls.ts'
import { fetchReadyz } from './port-probe.ts'

export type { LocalNode } from './cluster-file.ts'

const CLI_SCRIPT_PATH = packageFile('bin/vltava.cjs')
const READY_POLL_MS = 25
const STOP_POLL_MS = 25
const CRASH_LOG_LINES = 5

export interface CreateClusterOptions {
  readonly dataDir: string
  readonly brokers: number
  readonly ports: readonly number[]
}

export class LocalCluster {
  readonly dataDir: string
  #nodes: readonly LocalNode[]
  /** If this directory was copied from another cluster, that cluster's node processes. Null once this copy has been started. */
  #copiedClusterProcesses: ParsedClusterFile['copiedClusterProcesses']
  /** Nodes spawned by this object. Unlike a node of release 0.1.0, they must identify their process (`runId`) in /readyz. */
  readonly #spawnedNodes = new Set<LocalNode>()

  private constructor(dataDir: string, { nodes, copiedClusterProcesses }: ParsedClusterFile) {
    this.dataDir = dataDir
    this.#nodes = nodes
    this.#copiedClusterProcesses = copiedClusterProcesses
  }

  static exists(dataDir: string): boolean {
    return existsSync(clusterFilePath(resolve(dataDir)))
  }

  /** @param otherRemedy ends the error for a directory without a cluster */
  static load(dataDir: string, otherRemedy = ''): LocalCluster {
    const directory = resolve(dataDir)
    if (!LocalCluster.exists(directory)) {
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `There is no cluster in ${directory} (no cluster.json). Start one with "vltava cluster up" or name its directory with --data-dir. ${otherRemedy}`.trimEnd(),
      )
    }
    try {
      return new LocalCluster(directory, readClusterFile(directory))
    } catch (cause) {
      const message = `${clusterFilePath(directory)} cannot be read: ${(cause as Error).message}`
      throw new VltavaError('INVALID_ARGUMENT', message, { cause })
    }
  }

  static create(options: CreateClusterOptions): LocalCluster {
    const dataDir = resolve(options.dataDir)
    mkdirSync(dataDir, { recursive: true })
    writeFileSync(secretFilePath(dataDir), `${randomBytes(32).toString('base64url')}\n`, { mode: 0o600 })
    const nodes = Array.from({ length: options.brokers }, (_, i) =>
      localNode(dataDir, { id: i + 1, port: options.ports[i]!, process: null }),
    )
    const cluster = new LocalCluster(dataDir, { nodes, copiedClusterProcesses: null })
    cluster.#saveClusterFile()
    return cluster
  }

  get nodes(): readonly LocalNode[] {
    return this.#nodes
  }

  get bootstrap(): string {
    return this.nodes.map((node) => node.url).join(',')
  }

  node(id: number): LocalNode {
    const node = this.nodes.find((candidate) => candidate.id === id)
    if (node === undefined)
      throw new VltavaError('INVALID_ARGUMENT', `There is no node ${id} in this cluster.`)
    return node
  }

  isRunning(node: LocalNode): boolean {
    return node.process !== null && nodeProcess().isRunning(node.process)
  }

  runningNodes(): readonly LocalNode[] {
    return this.nodes.filter((node) => this.isRunning(node))
  }

  stoppedNodes(): readonly LocalNode[] {
    return this.nodes.filter((node) => !this.isRunning(node))
  }

  /** Assigns the nodes consecutive ports from `basePort` for their next start. All nodes must be stopped. */
  reassignPorts(basePort: number): void {
    this.#nodes = this.nodes.map((node, i) => localNode(this.dataDir, { ...node, port: basePort + i }))
  }

  get hasTls(): boolean {
    return hasLocalTls(this.dataDir)
  }

  /** Enables TLS for all later starts, and renews certificates that expire soon. All nodes must be stopped. */
  useTls(): void {
    ensureLocalTls(this.dataDir, wallMs())
    this.#nodes = this.nodes.map((node) => localNode(this.dataDir, node))
  }

  /** Spawns the node's process with these extra settings and this Node binary, unless it is running. */
  start(id: number, settings: Readonly<Record<string, string>> = {}, execPath = process.execPath): void {
    const node = this.node(id)
    if (this.isRunning(node)) return
    this.#removeCopiedLockFiles()
    const args = ['serve', '--node-id', String(node.id), '--data-dir', node.dataDir]
    args.push('--port', String(node.port), '--cluster-secret-file', secretFilePath(this.dataDir))
    if (node.kafkaPort !== null) args.push('--kafka-port', String(node.kafkaPort))
    const peers = this.nodes.map((peer) => `${peer.id}@127.0.0.1:${peer.port}`).join(',')
    const all = {
      'controller.quorum.voters': peers,
      'process.roles': 'broker,controller',
      ...localTlsSettings(this.dataDir),
      ...authSettings(this.dataDir),
      ...settings,
    }
    for (const [name, value] of Object.entries(all)) args.push('--set', `${name}=${value}`)
    const output = openSync(node.logFile, 'a')
    // Detached, so that Ctrl-C reaches only this process, which then shuts the nodes down gracefully.
    const child = spawn(execPath, [CLI_SCRIPT_PATH, ...args], {
      stdio: ['ignore', output, output],
      detached: true,
    })
    closeSync(output)
    if (child.pid === undefined) throw new VltavaError('INVALID_ARGUMENT', `Node ${id} could not be started.`)
    child.on('error', () => {})
    child.unref()
    node.process = processIdentity(child.pid)
    this.#spawnedNodes.add(node)
    this.#saveClusterFile()
  }

  /** Waits until every started node (not another program on its port) is ready. Rejects on timeout or if a node exits. */
  async whenReady(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs
    const expected = this.nodes.filter((node) => node.process !== null)
    const waiting = new Set(expected)
    while (waiting.size > 0) {
      signal?.throwIfAborted()
      for (const node of waiting) if (await this.#isReady(node)) waiting.delete(node)
      // Check all nodes, because one that was ready may have exited since.
      const dead = expected.find((node) => !this.isRunning(node))
      if (dead !== undefined) throw new VltavaError('CONNECTION_FAILED', this.#exitMessage(dead))
      if (waiting.size > 0 && performance.now() > deadlineMs) {
        const ids = [...waiting].map((node) => node.id).join(', ')
        throw new VltavaError(
          'REQUEST_TIMED_OUT',
          `Nodes ${ids} were not ready within ${timeoutMs / 1_000} s. Their logs are in ${this.dataDir}/node-<id>.log.`,
        )
      }
      if (waiting.size > 0) await delay(READY_POLL_MS)
    }
  }

  signal(id: number, signal: NodeJS.Signals): void {
    const node = this.node(id)
    if (node.process === null || !this.isRunning(node)) return
    try {
      process.kill(node.process.pid, signal)
    } catch (error) {
      // ESRCH means that the process has already exited.
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
  }

  /** Resolves to false on timeout. */
  async whenStopped(id: number, timeoutMs: number): Promise<boolean> {
    const node = this.node(id)
    const deadlineMs = performance.now() + timeoutMs
    while (this.isRunning(node)) {
      if (performance.now() > deadlineMs) return false
      await delay(STOP_POLL_MS)
    }
    return true
  }

  /** Stops all nodes with SIGTERM, and with SIGKILL after the timeout. Returns the ids of killed nodes. */
  async stop(timeoutMs: number): Promise<readonly number[]> {
    const running = this.runningNodes()
    for (const node of running) this.signal(node.id, 'SIGTERM')
    const killed: number[] = []
    for (const node of running) {
      if (await this.whenStopped(node.id, timeoutMs)) continue
      killed.push(node.id)
      this.signal(node.id, 'SIGKILL')
      await this.whenStopped(node.id, timeoutMs)
    }
    return killed
  }

  /** Kills the nodes when this process exits, unless it gets SIGKILL. Returns a function that removes the hook. */
  killAtExit(): () => void {
    const killAll = (): void => {
      for (const { id } of this.nodes) this.signal(id, 'SIGKILL')
    }
    process.on('exit', killAll)
    return () => void process.off('exit', killAll)
  }

  async #isReady(node: LocalNode): Promise<boolean> {
    const response = await fetchReadyz(node.port)
    if (typeof response === 'string' || !response.ready) return false
    // `runId` identifies the responding process, but nodes of release 0.1.0 do not report it.
    if (response.runId === undefined) return !this.#spawnedNodes.has(node)
    return response.runId === readLockOwner(node)?.id
  }

  /** Removes lock files copied from a running cluster. Rejects a hard-linked copy, which would write to the same files. */
  #removeCopiedLockFiles(): void {
    if (this.#copiedClusterProcesses === null) return
    for (const node of this.nodes) {
      const meta = join(node.dataDir, 'meta.json')
      if (existsSync(meta) && statSync(meta).nlink > 1) {
        throw new VltavaError(
          'INVALID_REQUEST',
          `${this.dataDir} is a copy that shares its files with another directory (hard links): each would damage the ` +
            'other. Make a copy with files of its own, such as with "cp -r".',
        )
      }
      const owner = readLockOwner(node)
      const isCopied = this.#copiedClusterProcesses.some(
        (process) => process?.pid === owner?.pid && process?.startTime === owner?.startTime,
      )
      if (owner !== null && isCopied) rmSync(join(node.dataDir, 'lock'))
    }
    this.#copiedClusterProcesses = null
  }

  #exitMessage(node: LocalNode): string {
    const lines = lastLines(node.logFile, CRASH_LOG_LINES)
    return `Node ${node.id} ended by itself. The end of ${node.logFile}:\n${lines.join('\n')}`
  }

  #saveClusterFile(): void {
    writeClusterFile(this.dataDir, this.nodes)
  }
}

/** The owner of the lock on a node's data directory; null if the lock file is missing or being rewritten. */
function readLockOwner({ dataDir }: LocalNode): ReturnType<typeof parseLockOwner> {
  try {
    return parseLockOwner(readFileSync(join(dataDir, 'lock'), 'utf8'))
  } catch {
    return null
  }
}
