// A cluster of real processes in which each node runs the release that it is told to.
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { until } from '../../benchmarks/until.ts'
import { ChaosNetwork } from '../../src/cli/chaos/chaos-network.ts'
import { freePorts } from '../../src/cli/local/ports.ts'
import { makeDirectory, removeDirectory } from './command.ts'
import { STEP_WAIT } from './numbered-stream.ts'

const execute = promisify(execFile)

interface MixedNode {
  readonly id: number
  readonly port: number
  readonly logFile: string
  run: { readonly child: ChildProcess; readonly ended: Promise<string>; isStopping: boolean } | null
}

export class MixedCluster {
  readonly directory: string
  readonly #nodes: readonly MixedNode[]
  readonly #endings: string[] = []
  #network: ChaosNetwork | null = null

  private constructor(directory: string, ports: readonly number[]) {
    this.directory = directory
    this.#nodes = ports.map((port, i) => ({
      id: i + 1,
      port,
      logFile: join(directory, `node-${i + 1}.log`),
      run: null,
    }))
    writeFileSync(join(directory, 'secret'), randomBytes(32).toString('base64url'))
  }

  static async create(name: string, nodes: number): Promise<MixedCluster> {
    return new MixedCluster(makeDirectory(name), await freePorts(nodes))
  }

  get ids(): readonly number[] {
    return this.#nodes.map(({ id }) => id)
  }

  get bootstrap(): string {
    return this.#nodes.map(({ port }) => `ws://127.0.0.1:${port}`).join(',')
  }

  /** The nodes that ended by themselves, and how. */
  get endings(): readonly string[] {
    return this.#endings
  }

  /** The nodes that start from now on reach each other through proxies. Clients still connect directly. */
  async proxyPeers(): Promise<ChaosNetwork> {
    this.#network ??= await ChaosNetwork.open(this.#nodes)
    return this.#network
  }

  /** @param release the directory of a release that was built */
  start(id: number, release: string, settings: readonly string[] = []): void {
    const node = this.#node(id)
    const portOf = (peer: MixedNode): number =>
      this.#network === null || peer === node ? peer.port : this.#network.port(id, peer.id)
    const voters = this.#nodes.map((voter) => `${voter.id}@127.0.0.1:${portOf(voter)}`).join(',')
    const options = {
      ...{ 'node-id': id, port: node.port, 'data-dir': join(this.directory, `node-${id}`) },
      ...{ 'cluster-secret-file': join(this.directory, 'secret'), set: `controller.quorum.voters=${voters}` },
    }
    const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)])
    args.push(...settings.flatMap((setting) => ['--set', setting]))
    const output = openSync(node.logFile, 'a')
    const child = spawn(process.execPath, [join(release, 'bin', 'vltava.cjs'), 'serve', ...args], {
      stdio: ['ignore', output, output],
      env: { PATH: process.env['PATH'] ?? '' },
    })
    closeSync(output)
    const ended = new Promise<string>((resolve, reject) => {
      child.on('error', reject)
      child.on('exit', (code, signal) => resolve(`${signal ?? `code ${code}`}`))
    })
    const run = { child, ended, isStopping: false }
    node.run = run
    ended.then(
      (how) => {
        if (!run.isStopping) this.#endings.push(`node ${id}: ${how}\n${this.logOf(id).slice(-3).join('\n')}`)
      },
      (error: unknown) => this.#endings.push(`node ${id}: ${String(error)}`),
    )
  }

  /** Stops a node, by default in order. @returns how its process ended */
  async stop(id: number, signal: NodeJS.Signals = 'SIGTERM'): Promise<string> {
    const node = this.#node(id)
    const run = node.run!
    run.isStopping = true
    run.child.kill(signal)
    const how = await run.ended
    node.run = null
    return how
  }

  signal(id: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#node(id).run!.child.kill(signal)
  }

  /** Waits until a node has ended by itself, as it is meant to. @returns the end of its log */
  async whenRefused(id: number): Promise<string> {
    const node = this.#node(id)
    const run = node.run!
    run.isStopping = true
    const how = await run.ended
    node.run = null
    return `${how}: ${this.logOf(id).slice(-3).join('\n')}`
  }

  whenReady(id: number): Promise<void> {
    return this.#whenOk(id, '/readyz')
  }

  whenListening(id: number): Promise<void> {
    return this.#whenOk(id, '/healthz')
  }

  async #whenOk(id: number, path: string): Promise<void> {
    const url = `http://127.0.0.1:${this.#node(id).port}${path}`
    const isOk = async () => (await fetch(url).catch(() => null))?.status === 200 || null
    await until(`${path} of node ${id} succeeds`, isOk, STEP_WAIT)
  }

  /** @returns the first line of the node's log that has the text */
  whenLogged(id: number, text: string): Promise<string> {
    const find = async () => this.logOf(id).find((line) => line.includes(text)) ?? null
    return until(`node ${id} has logged ${text}`, find, STEP_WAIT)
  }

  /** The output of a command of a release; it must succeed. */
  async command(release: string, args: readonly string[]): Promise<string> {
    const launcher = join(release, 'bin', 'vltava.cjs')
    const { stdout } = await execute(process.execPath, [launcher, ...args, '-b', this.bootstrap])
    return stdout
  }

  /** The lines of its log. */
  logOf(id: number): readonly string[] {
    return readFileSync(this.#node(id).logFile, 'utf8').trimEnd().split('\n')
  }

  async destroy(): Promise<void> {
    for (const node of this.#nodes) {
      if (node.run === null) continue
      node.run.isStopping = true
      node.run.child.kill('SIGKILL')
      await node.run.ended
    }
    await this.#network?.close()
    removeDirectory(this.directory)
  }

  #node(id: number): MixedNode {
    return this.#nodes.find((node) => node.id === id)!
  }
}
