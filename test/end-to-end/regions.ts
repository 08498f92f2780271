// Machines for the runbook docs/operations/region-lost.md. They execute its blocks, and stand in for systemd.
import { createHash } from 'node:crypto'
import { cpSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { freePorts } from '../../src/cli/local/ports.ts'
import { pageBlock } from '../deploy/support/page.ts'
import { makeDirectory, type RunningCommand, removeDirectory, runCommand, startCommand } from './command.ts'

export const RUNBOOK = 'docs/operations/region-lost.md'
export const STANDBY = 4
/** The recovered copy of a drill. */
export const DRILL = 5

const QUICK = {
  VLTAVA_LOG_JOURNAL_BYTES: '0',
  VLTAVA_OFFSETS_TOPIC_NUM_PARTITIONS: '1',
  VLTAVA_TRANSACTION_STATE_LOG_NUM_PARTITIONS: '1',
  VLTAVA_STANDBY_POINT_INTERVAL_MS: '500',
  VLTAVA_CONTROLLED_SHUTDOWN_TIMEOUT_MS: '500',
}

export class Regions {
  readonly root = makeDirectory('regions')
  readonly secretFile = join(this.root, 'cluster.secret')
  readonly #ports: readonly number[]
  readonly #running = new Map<number, RunningCommand>()

  private constructor(ports: readonly number[]) {
    this.#ports = ports
    writeFileSync(this.secretFile, 'a-secret-for-this-test-only-'.repeat(2), { mode: 0o600 })
  }

  static async create(): Promise<Regions> {
    const regions = new Regions(await freePorts(DRILL))
    onTestFinished(async () => {
      await regions.kill(...regions.#running.keys())
      removeDirectory(regions.root)
    })
    return regions
  }

  addressOf(id: number): string {
    return `127.0.0.1:${this.#ports[id - 1]}`
  }

  dataDirOf(id: number): string {
    return join(this.root, `${id}`, 'data')
  }

  /** Writes the runbook's config file, with only these nodes as controllers. */
  configure(id: number, peers: readonly number[], settings: Readonly<Record<string, unknown>> = {}): void {
    const standby = `  - ${STANDBY}@${this.addressOf(STANDBY)}`
    const lines = this.#block(id, 'config')
      .replace('listener.host', `${standby}\nlistener.host`)
      .split('\n')
      .filter((line) => !line.startsWith('  - ') || peers.includes(Number.parseInt(line.slice(4), 10)))
      .filter((line) => peers.length > 0 || !line.startsWith('controller.quorum.voters'))
      .filter((line) => !Object.hasOwn(settings, line.split(':')[0]!))
    const added = Object.entries({ 'kafka.listener.port': -1, ...settings })
      .filter(([, value]) => value !== null)
      .map(([name, value]) => `${name}: ${String(value)}`)
    mkdirSync(join(this.root, `${id}`), { recursive: true })
    writeFileSync(this.#configOf(id), [...lines, ...added].join('\n'))
  }

  start(id: number): RunningCommand {
    const node = startCommand(['serve', '--config', this.#configOf(id)], QUICK)
    this.#running.set(id, node)
    return node
  }

  async kill(...ids: readonly number[]): Promise<void> {
    await Promise.all(ids.map((id) => this.stop(id, 'SIGKILL')))
  }

  async stop(id: number, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const node = this.#running.get(id)
    this.#running.delete(id)
    node?.child.kill(signal)
    await node?.done
  }

  /** Runs a command against the nodes that run. Returns its exit code, and both of its outputs. */
  async attempt(line: string, input = ''): Promise<{ readonly code: number | null; readonly text: string }> {
    const ids = [...this.#running.keys()].filter((id) => id !== DRILL)
    const env = { VLTAVA_BOOTSTRAP: ids.map((id) => this.addressOf(id)).join(',') }
    const { code, stdout, stderr } = await runCommand(line.split(' '), { env, input })
    return { code, text: `${stdout.toString()}${stderr}` }
  }

  async vltava(line: string, input = ''): Promise<string> {
    const { code, text } = await this.attempt(line, input)
    expect(code, `vltava ${line}: ${text}`).toBe(0)
    return text
  }

  /** Executes a block on a node's machine, and returns its output. */
  async follow(id: number, step: string): Promise<string> {
    let output = ''
    for (const line of this.#block(id, step).trim().split('\n')) {
      const [program, verb, ...rest] = line.split(' ') as [string, string, ...string[]]
      expect(['systemctl', 'cp', 'vltava']).toContain(program)
      if (program === 'cp') cpSync(rest[0]!, rest[1]!, { recursive: true })
      else if (verb === 'stop') await this.stop(id)
      else if (verb === 'start') this.start(id)
      else if (verb === 'serve') this.#running.set(DRILL, startCommand([verb, ...rest]))
      else output += await this.vltava([verb, ...rest].join(' '))
    }
    return output
  }

  /** Executes a block of one command that must fail, and checks that the data directory stays as it was. */
  async refusal(id: number, step: string): Promise<string> {
    const before = this.fingerprint(id)
    const { code, text } = await this.attempt(this.#block(id, step).trim().replace('vltava ', ''))
    expect([code, this.fingerprint(id)], text).toEqual([1, before])
    return text
  }

  /** A hash of each file in the data directory. */
  fingerprint(id: number): Record<string, string> {
    const paths = readdirSync(this.dataDirOf(id), { recursive: true, encoding: 'utf8' })
    return Object.fromEntries(
      paths.map((name) => {
        const path = join(this.dataDirOf(id), name)
        return [
          name,
          statSync(path).isFile() ? createHash('sha256').update(readFileSync(path)).digest('hex') : '',
        ]
      }),
    )
  }

  #configOf(id: number): string {
    return join(this.root, `${id}`, 'node.yaml')
  }

  /** The text of a block, with the addresses and paths of one machine of this test. */
  #block(id: number, step: string): string {
    return pageBlock(`runbook: ${step}`, RUNBOOK)
      .replace('node.id: 1', `node.id: ${id}`)
      .replace('0.0.0.0', '127.0.0.1')
      .replace('listener.port: 7101', `listener.port: ${this.#ports[id - 1]}`)
      .replaceAll('7201', `${this.#ports[DRILL - 1]}`)
      .replaceAll(/vltava-(\d)\.example\.com:7101/g, (_, peer: string) => this.addressOf(Number(peer)))
      .replaceAll('/var/lib/vltava', this.dataDirOf(id))
      .replace('/etc/vltava/cluster.secret', this.secretFile)
      .replace('/etc/vltava/node.yaml', this.#configOf(id))
      .replaceAll('--wait 10m', '--wait 1m')
  }
}
