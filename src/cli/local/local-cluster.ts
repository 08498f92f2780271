// Starts, finds and stops a local cluster of real processes. Its directory holds the nodes' data directories and logs, the
// cluster secret, and cluster.json.

import { randomBytes } from 'node:crypto'
import { existsSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { VltavaError } from '../../model/errors.ts'
import { createIgnoredDirectory } from '../../server/data-directory.ts'
import { cannotBeRead, mayExist } from '../../server/security/input-files.ts'
import { whenExitCompletes } from '../launch/broker-identity.ts'
import { clusterFilePath } from '../launch/cluster-json.ts'
import { wallMs } from '../terminal/terminal.ts'
import { BrokerProcesses, lastLines, readLockOwner } from './broker-processes.ts'
import {
  authSettings,
  GATEWAY_ID,
  type LocalNode,
  localGateway,
  localNode,
  nameOf,
  type ParsedClusterFile,
  readClusterFile,
  secretFilePath,
  writeClusterFile,
} from './cluster-directory.ts'
import { ensureLocalTls, hasLocalTls, localTlsSettings } from './local-tls.ts'
import { fetchReadyz } from './ports.ts'

const READY_POLL_MS = 25
const STOP_POLL_MS = 25
const KILL_TIMEOUT_MS = 15_000
const CRASH_LOG_LINES = 5

export class LocalCluster {
  readonly dataDir: string
  /** Whether `cluster up` starts brokers with `auto.finalize=never`. It is saved with the next start of a node. */
  neverFinalizes: boolean
  #nodes: readonly LocalNode[]
  #gateway: LocalNode | null
  /** If this directory was copied from another cluster, that cluster's node processes. Null once this copy has been started. */
  #copiedClusterProcesses: ParsedClusterFile['copiedClusterProcesses']
  readonly #processes = new BrokerProcesses()

  private constructor(dataDir: string, file: ParsedClusterFile) {
    const { nodes, gateway, neverFinalizes, copiedClusterProcesses } = file
    this.dataDir = dataDir
    this.neverFinalizes = neverFinalizes
    this.#nodes = nodes
    this.#gateway = gateway
    this.#copiedClusterProcesses = copiedClusterProcesses
  }

  /** Throws the system's error if the directory may not be looked at, because a new cluster would replace an old one's secret. */
  static exists(dataDir: string): boolean {
    return statSync(clusterFilePath(resolve(dataDir)), { throwIfNoEntry: false }) !== undefined
  }

  /** Reads an existing cluster. If the directory has none, `otherRemedy` is added to the advice in the error. */
  static load(dataDir: string, otherRemedy = ''): LocalCluster {
    const directory = resolve(dataDir)
    if (!mayExist(clusterFilePath(directory))) {
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `There is no cluster in ${directory} (no cluster.json). Start one with "vltava cluster up" or name its directory with --data-dir. ${otherRemedy}`.trimEnd(),
      )
    }
    try {
      return new LocalCluster(directory, readClusterFile(directory))
    } catch (cause) {
      const message = `${clusterFilePath(directory)} ${cannotBeRead(clusterFilePath(directory), cause)}`
      throw new VltavaError('INVALID_ARGUMENT', message, { cause })
    }
  }

  /** Like `load`, but also checks each recorded process, by its port if necessary, and forgets those that have ended. */
  static async open(dataDir: string, otherRemedy = ''): Promise<LocalCluster> {
    const cluster = LocalCluster.load(dataDir, otherRemedy)
    for (const node of cluster.nodesAndGateway)
      if ((await cluster.#processes.probe(node)) === 'stopped') node.process = null
    return cluster
  }

  static create(options: { dataDir: string; brokers: number; ports: readonly number[] }): LocalCluster {
    const dataDir = resolve(options.dataDir)
    createIgnoredDirectory(dataDir)
    writeFileSync(secretFilePath(dataDir), `${randomBytes(32).toString('base64url')}\n`, { mode: 0o600 })
    const nodes = Array.from({ length: options.brokers }, (_, i) =>
      localNode(dataDir, { id: i + 1, port: options.ports[i]!, process: null }),
    )
    const cluster = new LocalCluster(dataDir, {
      nodes,
      gateway: null,
      neverFinalizes: false,
      copiedClusterProcesses: null,
    })
    cluster.#saveClusterFile()
    return cluster
  }

  get nodes(): readonly LocalNode[] {
    return this.#nodes
  }

  get gateway(): LocalNode | null {
    return this.#gateway
  }

  get nodesAndGateway(): readonly LocalNode[] {
    return this.#gateway === null ? this.nodes : [...this.nodes, this.#gateway]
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

  /** A process that cannot be verified counts as running, so that nothing replaces or deletes its files. */
  isRunning(node: LocalNode): boolean {
    return this.#processes.state(node) !== 'stopped'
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
    if (typeof node.kafkaPort === 'number') args.push('--kafka-port', String(node.kafkaPort))
    const peers = this.nodes.map((peer) => `${peer.id}@127.0.0.1:${peer.port}`).join(',')
    const all = {
      'controller.quorum.voters': peers,
      'process.roles': 'broker,controller',
      ...localTlsSettings(this.dataDir),
      ...authSettings(this.dataDir),
      ...settings,
    }
    for (const [name, value] of Object.entries(all)) args.push('--set', `${name}=${value}`)
    node.process = this.#processes.spawn(node, execPath, args, randomBytes(16).toString('hex'))
    this.#saveClusterFile()
  }

  /** Spawns the HTTP gateway, which must not be running, and records it in cluster.json as part of the cluster. */
  startGateway(port: number, flags: readonly string[], env: NodeJS.ProcessEnv): void {
    const gateway = localGateway(this.dataDir, { port, process: null })
    const args = ['gateway', '--listen', `127.0.0.1:${port}`, '--data-dir', gateway.dataDir, ...flags]
    const launchId = randomBytes(16).toString('hex')
    gateway.process = this.#processes.spawn(gateway, process.execPath, args, launchId, env)
    this.#gateway = gateway
    this.#saveClusterFile()
  }

  /** Stops the gateway, deletes its log, and forgets it. */
  async removeGateway(timeoutMs: number): Promise<void> {
    if (this.#gateway === null) return
    await this.#stopNode(this.#gateway, timeoutMs)
    rmSync(this.#gateway.logFile, { force: true })
    this.#gateway = null
    this.#saveClusterFile()
  }

  /** Waits until every started node (not another program on its port) is ready. Rejects on timeout or if a node exits. */
  async whenReady(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs
    const expected = this.nodesAndGateway.filter((node) => node.process !== null)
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
          ids === String(GATEWAY_ID)
            ? `The gateway was not ready within ${timeoutMs / 1_000} s. Its log is ${this.#gateway!.logFile}.`
            : `Nodes ${ids} were not ready within ${timeoutMs / 1_000} s. Their logs are in ${this.dataDir}/node-<id>.log.`,
        )
      }
      if (waiting.size > 0) await delay(READY_POLL_MS)
    }
  }

  signal(id: number, signal: NodeJS.Signals): void {
    this.#processes.signal(this.node(id), signal)
  }

  /** Resolves to false on timeout. */
  async whenStopped(id: number, timeoutMs: number): Promise<boolean> {
    const node = id === GATEWAY_ID ? this.#gateway! : this.node(id)
    const deadlineMs = performance.now() + timeoutMs
    while (this.isRunning(node)) {
      if (performance.now() > deadlineMs) return false
      await delay(STOP_POLL_MS)
    }
    if (node.process !== null) await whenExitCompletes(node.process)
    return true
  }

  /** Stops the nodes gracefully, and kills them after the timeout. Returns the ids of killed brokers; rejects if one may still run. */
  async stop(timeoutMs: number, processes = this.nodesAndGateway): Promise<readonly number[]> {
    // The gateway goes first, because it needs the brokers to finish its writes.
    for (const node of processes) if (node.id === GATEWAY_ID) await this.#stopNode(node, timeoutMs)
    const nodes = processes.filter(({ id }) => id !== GATEWAY_ID)
    const stops = nodes.map((node) => this.#stopNode(node, timeoutMs))
    await Promise.allSettled(stops)
    const outcomes = await Promise.all(stops)
    return nodes.filter((_, i) => outcomes[i] === 'killed').map(({ id }) => id)
  }

  /** Kills the nodes when this process exits, unless it gets SIGKILL. Returns a function that removes the hook. */
  killAtExit(): () => void {
    const killAll = (): void => {
      for (const { id } of this.nodes) this.signal(id, 'SIGKILL')
    }
    process.on('exit', killAll)
    return () => void process.off('exit', killAll)
  }

  async #stopNode(node: LocalNode, timeoutMs: number): Promise<'stopped' | 'killed'> {
    if (!(await this.#verifyAndSignal(node, 'SIGTERM'))) return 'stopped'
    if (await this.whenStopped(node.id, timeoutMs)) return 'stopped'
    if (!(await this.#verifyAndSignal(node, 'SIGKILL'))) return 'stopped'
    if (await this.whenStopped(node.id, KILL_TIMEOUT_MS)) return 'killed'
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `${nameOf(node)} (pid ${node.process!.pid}) was killed but has not exited. It may be waiting for its disk; try again later.`,
    )
  }

  /** Resolves to false if the node has already stopped. */
  async #verifyAndSignal(node: LocalNode, signal: NodeJS.Signals): Promise<boolean> {
    const state = await this.#processes.probe(node)
    if (state === 'unverified') {
      throw new VltavaError(
        'INVALID_REQUEST',
        `${nameOf(node)} was not stopped, because nothing proves that pid ${node.process!.pid} is still that ${node.id === GATEWAY_ID ? 'gateway' : 'broker'}. ` +
          `Stop the program that listens on port ${node.port} yourself, and run this command again.`,
      )
    }
    this.#processes.signal(node, signal, state)
    return state === 'running'
  }

  async #isReady(node: LocalNode): Promise<boolean> {
    const response = await fetchReadyz(node.port)
    if (typeof response === 'string' || !response.ready) return false
    if (node.id === GATEWAY_ID) return response.isGateway === true
    // `runId` identifies the responding process.
    return response.runId !== undefined && response.runId === readLockOwner(node)?.id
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
    return `${nameOf(node, 'Node')} ended by itself. The end of ${node.logFile}:\n${lines.join('\n')}`
  }

  #saveClusterFile(): void {
    writeClusterFile(this.dataDir, this.nodes, this.#gateway, this.neverFinalizes)
  }
}
