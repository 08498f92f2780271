// Lookups, filtered reads and tables, on leaders and followers. Each result is compared with a scan of the model.
import type { Random } from '../../../src/base/random.ts'
import type { ReadFrom } from '../../../src/client/reads/replica-choice.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { Offset } from '../../../src/model/ids.ts'
import { randomElement } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { Replica } from '../modelled/log-observer.ts'
import { nodesOf, sleep } from '../run/operator.ts'
import { REQUEST_TIMEOUT_MS, tolerate } from '../transactions/load-context.ts'
import {
  acknowledgedBelow,
  decodeText,
  decodeVersion,
  KEYS,
  type KeyContext,
  openTopic,
  pauseMs,
  randomKey,
  type TextTopic,
} from './key-context.ts'
import type { Lookup } from './key-log.ts'
import { ACCOUNTS, EVENTS } from './key-plan.ts'

const READ_EVERY_MS = 150
const RESTART_MS = 500
/** Short, so that one dead replica does not stop the reads of the others. */
const READ_TIMEOUT_MS = 1_000

type TextTable = Awaited<ReturnType<TextTopic['table']>>

interface Get extends Pick<Lookup, 'key' | 'seenBelow' | 'deletedBelow'> {
  readonly readFrom: ReadFrom
  readonly after?: string | null
}

interface Read {
  readonly topic: string
  /** Of one partition. */
  readonly keys: readonly string[]
  readonly from: Offset
  readonly readFrom: ReadFrom
  readonly limit?: number
}

/** @returns the key's version */
export async function checkedGet(
  context: KeyContext,
  topic: TextTopic,
  { readFrom, after = null, ...lookup }: Get,
): Promise<string | null> {
  // The leader must reflect every acknowledged write, with or without a token.
  const seenBelow = Math.max(
    lookup.seenBelow,
    readFrom === 'leader' ? acknowledgedBelow(context, lookup.key) : 0,
  )
  const record = await topic.get(lookup.key, { readFrom, after, timeout: timeoutMsOf(context) })
  const found = record === null ? null : { ...decodeVersion(record.version), value: record.value }
  context
    .logOf(ACCOUNTS, lookup.key)
    .checkLookup(`get from replica ${readFrom}`, { ...lookup, seenBelow, found })
  return record?.version ?? null
}

/** Until the cluster has recovered. */
export async function readAnywhere(context: KeyContext): Promise<void> {
  const reader = context.cluster.client()
  const accounts = openTopic(reader, ACCOUNTS)
  const random = context.random('reader')
  const get = async (key: string, readFrom: ReadFrom): Promise<void> => {
    const after = context.tokens.get(key) ?? null
    await checkedGet(context, accounts, { key, readFrom, after, seenBelow: offsetOf(after) })
    if (after !== null && readFrom !== 'leader') context.onMark('get from a replica with a token')
  }
  while (!context.isStopping()) {
    const readFrom = randomElement<ReadFrom>(random, ['leader', 'any', ...nodesOf(context.plan)])
    const keys = randomKeys(context, random)
    const topic = randomElement(random, [ACCOUNTS, ACCOUNTS, EVENTS])
    const partition = context.partitionOf(topic, keys[0]!)
    const start = context.logStartOf(partition)
    const end = Math.max(start, offsetOf(context.tokens.get(keys[0]!) ?? null))
    const read = checkedRead(context, reader, {
      ...{ topic, readFrom, limit: randomElement(random, [3, 1_000]) },
      keys: keys.filter((key) => context.partitionOf(topic, key) === partition),
      from: topic === EVENTS ? 0 : start + random.below(end - start + 1),
    })
    const calls = [read, ...keys.map((key) => get(key, readFrom))]
    await Promise.all(calls.map((call) => call.catch((error) => tolerate(context, reader.name, error))))
    await sleep(reader.clock, pauseMs(context, random, READ_EVERY_MS))
  }
}

/** Reads the history of some keys, and then their new records. */
export class KeyFollower {
  readonly #context: KeyContext
  /** The offset after the last record of each followed key. */
  #positions = new Map<string, Offset>()

  constructor(context: KeyContext) {
    this.#context = context
  }

  async run(signal: AbortSignal): Promise<void> {
    const context = this.#context
    const reader = context.cluster.client()
    const random = context.random('follower')
    while (!signal.aborted) {
      const keys = randomKeys(context, random)
      this.#positions = new Map(keys.map((key) => [key, 0]))
      const readFrom = randomElement(random, ['leader', 'any'] as const)
      const consumer = { readFrom, requestTimeoutMs: REQUEST_TIMEOUT_MS }
      try {
        const stream = openTopic(reader, ACCOUNTS).records({ keys, from: 'beginning', signal, consumer })
        for await (const record of stream) {
          const key = record.key!
          const range = { from: this.#positions.get(key) ?? 0, to: record.offset + 1 }
          const wanted = keys.filter((one) => one === key)
          context
            .logOf(ACCOUNTS, key)
            .checkFilteredRead(reader.name, { ...range, keys: wanted, records: [record] })
          this.#positions.set(key, range.to)
          context.onMark('key followed')
        }
      } catch (error) {
        tolerate(context, reader.name, error)
        await sleep(reader.clock, RESTART_MS)
      }
    }
  }

  /** null once it has the latest record of each of its keys. */
  whyBehind(): string | null {
    for (const [key, position] of this.#positions) {
      const log = this.#context.logOf(ACCOUNTS, key)
      const latest = log.latest(key, log.model.endOffset)
      if (latest !== undefined && latest.offset >= position && !log.mayBeRemoved(latest))
        return `the reader of ${key} does not get ${log.describe(latest)}`
    }
    return null
  }
}

/** A table that stays open through the faults. */
export class TableReader {
  readonly #context: KeyContext
  readonly #process: SimulatedClient
  #table: TextTable | null = null

  constructor(context: KeyContext) {
    this.#context = context
    this.#process = context.cluster.client()
  }

  /** Until the cluster has recovered. */
  async run(): Promise<void> {
    const context = this.#context
    const random = context.random('table')
    while (!context.isStopping()) {
      const key = randomKey(context, random)
      await this.#checkAfterToken(key).catch((error) => this.#onError(error))
      await sleep(this.#process.clock, pauseMs(context, random, READ_EVERY_MS))
    }
  }

  /** For a cluster at rest: the table must reach the last stable offsets. A new one must be there without a refresh. */
  async checkAtEnd(): Promise<void> {
    const ends = KEYS.map((key) => {
      const { transactions, endOffset } = this.#context.logOf(ACCOUNTS, key).model
      return transactions.find(({ outcome }) => outcome === 'open')?.offsets[0] ?? endOffset
    })
    if (this.#table?.error) this.#onError(this.#table.error)
    await this.#table?.refresh()
    await this.#open()
    for (const [i, key] of KEYS.entries()) this.#check(key, ends[i]!)
    await this.#table!.close()
    this.#table = null
  }

  async #checkAfterToken(key: string): Promise<void> {
    const { tokens, partitionOf, onMark } = this.#context
    const token = tokens.get(key)
    if (token === undefined) return
    await (await this.#open()).refresh(token, { timeout: READ_TIMEOUT_MS })
    for (const other of KEYS)
      if (partitionOf(ACCOUNTS, other) === partitionOf(ACCOUNTS, key)) this.#check(other, offsetOf(token))
    onMark('table refreshed with a token')
  }

  /** Tombstones last two steps of the clocks, so a table may rightly give up. Any other failure stays, and violates PROGRESS. */
  #onError(error: unknown): void {
    if (error instanceof VltavaError && error.code === 'INVALID_CONFIG') this.#table = null
    else tolerate(this.#context, 'table', error)
  }

  async #open(): Promise<TextTable> {
    this.#table ??= await openTopic(this.#process, ACCOUNTS).table()
    return this.#table
  }

  #check(key: string, seenBelow: Offset): void {
    const value = this.#table!.get(key)
    const found = value === undefined ? null : { value }
    this.#context.logOf(ACCOUNTS, key).checkLookup('a table', { key, found, seenBelow, isScan: true })
  }
}

/** Looks up every key in one replica, and reads the history of every key. @returns why it did not get to the end, or null */
export async function readReplica(
  context: KeyContext,
  reader: SimulatedClient,
  { node, model: { topic, name }, partition: { partition, highWatermark, log } }: Replica,
): Promise<string | null> {
  const keys = KEYS.filter((key) => context.partitionOf(topic, key) === partition)
  if (topic === ACCOUNTS) {
    const accounts = openTopic(reader, ACCOUNTS)
    const bounds = { readFrom: node.id, seenBelow: highWatermark, deletedBelow: log.logStartOffset }
    const gets = keys.map((key) => checkedGet(context, accounts, { key, ...bounds }))
    // A tolerated error of one key must not hide a wrong result for another.
    await Promise.all(gets.map((get) => get.catch((error) => tolerate(context, reader.name, error))))
    await Promise.all(gets)
    if (log.compaction.compactedBelow > 0) context.onMark('KEY-09 compacted replica read')
    if (log.logStartOffset > 0) context.onMark('KEY-09 replica read after the log start moved')
  }
  for (const parity of [0, 1]) {
    const half = keys.filter((_, i) => i % 2 === parity)
    for (let from = log.logStartOffset; from < highWatermark; ) {
      const next = await checkedRead(context, reader, { topic, keys: half, from, readFrom: node.id })
      if (next <= from)
        return `${name}: filtered reads of node ${node.id} stay at ${from} of ${highWatermark}`
      from = next
    }
  }
  return null
}

/** @returns the offset at which the next read starts */
async function checkedRead(context: KeyContext, { client }: SimulatedClient, read: Read): Promise<Offset> {
  const key = read.keys[0]!
  const partition = context.partitionOf(read.topic, key)
  const page = await client.read({ ...read, partition, timeoutMs: timeoutMsOf(context) })
  const records = page.records.map(({ offset, value }) => ({ offset, value: decodeText(value) }))
  context
    .logOf(read.topic, key)
    .checkFilteredRead(`node ${page.brokerId}`, { ...read, to: page.nextOffset, records })
  return page.nextOffset
}

function randomKeys(context: KeyContext, random: Random): readonly string[] {
  return [...new Set([randomKey(context, random), randomElement(random, KEYS), randomElement(random, KEYS)])]
}

function offsetOf(token: string | null): Offset {
  return token === null ? 0 : decodeVersion(token).offset + 1
}

function timeoutMsOf({ isCalm }: KeyContext): number {
  return isCalm() ? REQUEST_TIMEOUT_MS : READ_TIMEOUT_MS
}
