// What the scenarios share: the cluster, gateways, streams and their messages.

import { fileURLToPath } from 'node:url'
import type { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { freePorts } from '../../dist/cli/local/ports.js'
import type { Client } from '../../dist/client/node.js'
import type { BenchmarkOptions } from '../benchmark.js'
import { READY_MS } from '../cluster.js'
import { inLoops } from '../keys/stage.js'
import { withMemoryLimit } from '../memory/container.js'
import type { CommandLine, Processes } from '../peers/processes.js'
import { amountText } from '../report/rows.js'
import { until, type WaitLimits } from '../until.js'
import { Connection, requireSuccess } from './connection.js'

export const TOPIC = 'streams'
export const PARTITIONS = 6
export const MESSAGE_BYTES = 100

const COMMAND = fileURLToPath(new URL('../../bin/vltava.cjs', import.meta.url))

/** As in deploy/Dockerfile. */
const IMAGE_ENV = { MALLOC_ARENA_MAX: '2', MALLOC_MMAP_THRESHOLD_: '131072' } as const

export interface Stage extends BenchmarkOptions {
  readonly cluster: LocalCluster
  readonly client: Client
  readonly group: () => Processes
}

/** Rows of text; the first has the headings. */
export type Table = readonly (readonly string[])[]

export interface Server {
  readonly port: number
  readonly pid: number
  readonly stop: () => void
}

export interface Message {
  /** Counts the messages of a stream from 0. */
  readonly index: number
  /** On the clock of this process. */
  readonly dueMs: number
}

export function messageText(index: number, dueMs: number, sizeBytes: number = MESSAGE_BYTES): string {
  return `${`{"index":${index},"dueMs":${dueMs.toFixed(2)},"text":"`.padEnd(sizeBytes - 2, 'v')}"}`
}

export const READY_WAIT: WaitLimits = { timeoutMs: READY_MS, pollMs: 20 }

export async function startServer(
  { group }: Stage,
  commandFor: (port: number) => CommandLine,
  isLimited = false,
): Promise<Server> {
  const port = (await freePorts(1))[0]!
  const processes = group()
  const start = (): void => void processes.start(commandFor(port), { env: isLimited ? IMAGE_ENV : {} })
  if (isLimited) withMemoryLimit(start)
  else start()
  await until(
    'a server',
    async () => {
      processes.check()
      // The reference server has no such route, and answers 404.
      const response = await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => null)
      await response?.arrayBuffer()
      return response !== null && response.status < 500
    },
    READY_WAIT,
  )
  return { port, pid: processes.pids[0]!, stop: () => processes.end() }
}

export function startGateway(stage: Stage, { isLimited = false } = {}): Promise<Server> {
  const flags = ['--bootstrap', stage.cluster.bootstrap, '--streams', TOPIC]
  return startServer(
    stage,
    (port) => [process.execPath, COMMAND, 'gateway', '--listen', `127.0.0.1:${port}`, ...flags],
    isLimited,
  )
}

/** Returns their paths. */
export async function createStreams(
  { port }: Server,
  name: string,
  count: number,
): Promise<readonly string[]> {
  const paths = Array.from({ length: count }, (_, index) => `/v1/topics/${TOPIC}/streams/${name}-${index}`)
  const missing = [...paths]
  await inLoops(Math.min(count, 50), async () => {
    const connection = new Connection(port)
    while (missing.length > 0) requireSuccess(await connection.send('PUT', missing.pop()!))
    connection.close()
  })
  return paths
}

/** The median and the 99th percentile. */
export function latencyText(samplesMs: readonly number[]): string {
  const sorted = Float64Array.from(samplesMs).sort()
  const at = (share: number): number => sorted[Math.floor(share * sorted.length)] ?? Number.NaN
  return `${amountText(at(0.5))} / ${amountText(at(0.99), ' ms')}`
}

/** A table with one column for each result. A result maps the titles of the rows to its cells. */
export function tableOf(
  title: string,
  columns: ReadonlyMap<string, Readonly<Record<string, string>>>,
): Table {
  const results = [...columns.values()]
  const measures = new Set(results.flatMap((result) => Object.keys(result)))
  return [
    [title, ...columns.keys()],
    ...[...measures].map((measure) => [measure, ...results.map((result) => result[measure] ?? '')]),
  ]
}
