// vltava cluster logs: prints the logs of all brokers of a local cluster, sorted by time.
import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { readableLine } from '../../server/readable-log.ts'
import { EXIT, jsonForOutput, type Terminal, UsageError, write } from '../terminal/terminal.ts'
import { parseId, parseInteger } from '../terminal/text-options.ts'
import { LocalCluster } from './local-cluster.ts'

const TAIL_MAX_BYTES = 4 * 1024 * 1024
const FOLLOW_INTERVAL_MS = 250

interface LogsOptions {
  readonly dataDir: string
  readonly follow?: boolean
  /** How many past lines to print, across all brokers. */
  readonly lines: string
  readonly json?: boolean
}

export class LogFileFollower {
  readonly #path: string
  #readPosition = 0
  #incompleteLine = Buffer.alloc(0)
  #startsMidLine = false

  constructor(path: string) {
    this.#path = path
    if (!existsSync(path)) return
    const file = openSync(path, 'r')
    this.#readPosition = Math.max(0, fstatSync(file).size - TAIL_MAX_BYTES)
    closeSync(file)
    this.#startsMidLine = this.#readPosition > 0
  }

  readNewLines(): string[] {
    if (!existsSync(this.#path)) return []
    const file = openSync(this.#path, 'r')
    try {
      const { size } = fstatSync(file)
      // The file was truncated: restart from its beginning.
      if (size < this.#readPosition) this.#readPosition = 0
      const bytes = Buffer.alloc(Math.min(size - this.#readPosition, TAIL_MAX_BYTES))
      const count = readSync(file, bytes, 0, bytes.length, this.#readPosition)
      this.#readPosition += count
      const text = Buffer.concat([this.#incompleteLine, bytes.subarray(0, count)])
      const end = text.lastIndexOf(10) + 1
      this.#incompleteLine = text.subarray(end)
      if (end === 0) return []
      const lines = text.toString('utf8', 0, end - 1).split('\n')
      if (this.#startsMidLine) lines.shift()
      this.#startsMidLine = false
      return lines
    } finally {
      closeSync(file)
    }
  }
}

/** @param name the id of a broker, or `gateway`; undefined for all brokers and the gateway */
export async function printLogs(
  name: string | undefined,
  options: LogsOptions,
  terminal: Terminal,
): Promise<number> {
  const broker = name === undefined ? null : name === 'gateway' ? name : parseId(name, 'the broker')
  const lines = parseInteger(options.lines, { option: '--lines', min: 0, max: 1_000_000 })
  const cluster = LocalCluster.load(options.dataDir)
  if (broker === 'gateway' && cluster.gateway === null)
    throw new UsageError('this cluster has no gateway; start one with "vltava cluster up --gateway"')
  const nodes =
    broker === null
      ? cluster.nodesAndGateway
      : [broker === 'gateway' ? cluster.gateway! : cluster.node(broker)]
  const tails = nodes.map(({ logFile }) => new LogFileFollower(logFile))
  const print = (some: readonly string[]): Promise<void> =>
    write(
      terminal.stdout,
      some
        .map((line) => (options.json ? jsonForOutput(terminal, `${line}\n`) : readableLine(`${line}\n`)))
        .join(''),
    )
  await print(lines === 0 ? [] : mergeByTime(tails).slice(-lines))
  while (options.follow && !terminal.interrupted.aborted && !terminal.isOutputClosed()) {
    await delay(FOLLOW_INTERVAL_MS, undefined, { signal: terminal.interrupted }).catch(() => {})
    const some = mergeByTime(tails)
    if (some.length > 0) await print(some)
  }
  return terminal.interrupted.aborted ? EXIT.interrupted : EXIT.done
}

/** Merges the new lines of all files by timestamp. A line without one, such as a stack frame, stays after its predecessor. */
function mergeByTime(tails: readonly LogFileFollower[]): readonly string[] {
  const timed = tails.flatMap((tail) => {
    let time = ''
    return tail.readNewLines().map((line) => {
      time = /"time":"([^"]+)"/.exec(line)?.[1] ?? time
      return { time, line }
    })
  })
  // The sort is stable, and ISO timestamps sort lexicographically.
  return timed.toSorted((a, b) => (a.time < b.time ? -1 : a.time > b.time ? 1 : 0)).map(({ line }) => line)
}
