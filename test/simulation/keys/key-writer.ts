// A process that writes the contended keys in every way: `append`, `update`, plain sends, transactions and timers.
import type { Random } from '../../../src/base/random.ts'
import type { Receipt } from '../../../src/client/common/records.ts'
import { topicPartitionKey } from '../../../src/core/history-checker/history.ts'
import type { VltavaError } from '../../../src/model/errors.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import { PRODUCER_LIMITS, REQUEST_TIMEOUT_MS, tolerate } from '../transactions/load-context.ts'
import type { Condition, Item, ItemReceipt } from './append-ledger.ts'
import {
  acknowledgedBelow,
  decodeVersion,
  KEYS,
  type KeyContext,
  openTopic,
  pauseMs,
  randomKey,
  type TextTopic,
} from './key-context.ts'
import { ACCOUNTS, EVENTS } from './key-plan.ts'
import { checkedGet } from './key-readers.ts'

const THINK_MS = 70
/** Concurrent loops, so that a call that waits for a fault does not idle the process. */
const LOOPS = 2
const TRANSACTION_TIMEOUT_MS = 2_000
/** For each key. So few are repeated often. */
const IDS = 6

interface AppendOptions {
  readonly ifVersion?: string | null
  readonly ifEndOffset?: number
  readonly id?: string
}

class Declined extends Error {}

export class KeyWriter {
  readonly #context: KeyContext
  readonly #process: SimulatedClient
  readonly #random: Random
  readonly #accounts: TextTopic
  readonly #events: TextTopic
  /** For each key, the offset after this client's last item, which its `get` must see. */
  readonly #ownEnds = new Map<string, number>()

  constructor(context: KeyContext, process: SimulatedClient, random: Random) {
    this.#context = context
    this.#process = process
    this.#random = random
    const compression = randomChance(random, 30) ? 'lz4' : 'none'
    const producer = process.client.producer({ ...PRODUCER_LIMITS, compression })
    this.#accounts = openTopic(process, ACCOUNTS, producer)
    this.#events = openTopic(process, EVENTS, producer)
  }

  /** Goes on during the recovery, in which retries end and new leaders load their indexes. */
  async run(): Promise<void> {
    const loop = async (): Promise<void> => {
      while (!this.#context.isStopping()) {
        await this.#tolerating(this.#randomWrite(randomKey(this.#context, this.#random)))
        await sleep(this.#process.clock, pauseMs(this.#context, this.#random, THINK_MS))
      }
    }
    await Promise.all(Array.from({ length: LOOPS }, loop))
  }

  /** Its rounds share an id, so ID-ONCE checks that the change is applied once. */
  async update(key: string): Promise<void> {
    const { appends, newName } = this.#context
    const rounds: Item[] = []
    const next = (value: string | null): string => {
      const name = newName(this.#process)
      const condition: Condition = value === null ? { kind: 'absent' } : { kind: 'value', value }
      rounds.push({ name, key, id: rounds[0]?.id ?? name, values: [`${name}.0`], condition })
      appends.add(rounds.at(-1)!)
      return `${name}.0`
    }
    const receipt = await this.#accounts.update(key, next, { timeout: this.#timeout() }).catch((error) => {
      for (const round of rounds) this.#onError(round, error)
      throw error
    })
    const stored = rounds.find(({ values }) => values[0] === receipt.value)
    demand(
      stored !== undefined,
      'RECEIPT',
      () => `update of ${key} returned ${receipt.value}, not its own value`,
    )
    this.#onReceipt(stored!, receipt)
  }

  /** @param racers how many items name the same end */
  async appendAtEnd(topicName: string, key: string, racers = 1): Promise<void> {
    const { nextOffset } = await this.#process.client.read({
      ...{ topic: topicName, key, from: 'end', isolation: 'read_uncommitted' },
      timeoutMs: REQUEST_TIMEOUT_MS,
    })
    const topic = topicName === ACCOUNTS ? this.#accounts : this.#events
    await this.#race(racers, () => this.#append(topic, key, { ifEndOffset: nextOffset }))
  }

  /** Commits a write of one key only after another key was updated, which therefore cannot wait for the transaction. */
  async updateDuringTransaction(heldKey: string, otherKey: string): Promise<void> {
    await this.#process.client.transaction(
      async (tx) => {
        await this.#accounts.send(this.#plainValue(), { key: heldKey, tx })
        await this.update(otherKey)
      },
      { timeoutMs: 2 * TRANSACTION_TIMEOUT_MS, producer: PRODUCER_LIMITS },
    )
    this.#context.onMark('KEY-08 other key updated during a transaction')
  }

  #randomWrite(key: string): Promise<unknown> {
    const random = this.#random
    const racers = randomElement(random, [1, 1, 2, 3])
    const choice = random.below(this.#context.keys.hasTransactions ? 100 : 85)
    if (choice < 25) return this.#compareAndSet(key, racers)
    if (choice < 30) return this.#race(racers, () => this.#append(this.#accounts, key, { ifVersion: null }))
    if (choice < 45) return this.#race(racers, () => this.#append(this.#accounts, key, this.#randomId(80)))
    if (choice < 57) return this.update(key)
    if (choice < 69) return this.appendAtEnd(randomElement(random, [ACCOUNTS, EVENTS]), key, racers)
    if (choice < 85) return this.#sendPlain(key)
    if (choice < 96) return this.#transact(key)
    return this.#accounts.send(this.#plainValue(), { key, delay: randomIntBetween(random, 1, 1_000) })
  }

  async #compareAndSet(key: string, racers: number): Promise<void> {
    const ifVersion = await checkedGet(this.#context, this.#accounts, {
      key,
      readFrom: randomElement(this.#random, ['leader', 'any'] as const),
      seenBelow: this.#ownEnds.get(key) ?? 0,
    })
    await this.#race(racers, () => this.#append(this.#accounts, key, { ifVersion, ...this.#randomId(15) }))
  }

  /** The items share a request. Rejects with the error of the first. */
  async #race(count: number, append: () => Promise<void>): Promise<void> {
    const [first, ...others] = Array.from({ length: count }, append)
    const rest = others.map((other) => this.#tolerating(other).catch(this.#context.onFailure))
    await Promise.allSettled([first!, ...rest])
    await first
  }

  async #append(topic: TextTopic, key: string, options: AppendOptions): Promise<void> {
    const { appends, newName, logOf } = this.#context
    const name = newName(this.#process)
    const values = Array.from({ length: randomElement(this.#random, [1, 1, 2, 5]) }, (_, i) =>
      randomChance(this.#random, 20) ? null : `${name}.${i}`,
    )
    const item: Item = { name, key, id: options.id ?? name, values, condition: conditionOf(options) }
    appends.add(item)
    // A tombstone has no value that could name its item.
    const all = { ...options, headers: { id: name }, timeout: this.#timeout() }
    const seenBelow = acknowledgedBelow(this.#context, key)
    const receipt = await topic.append(key, values, all).catch((error) => {
      const { code, currentVersion } = this.#onError(item, error)
      if (code === 'CONDITION_FAILED' && options.ifVersion !== undefined)
        appends.checkConflict(
          logOf(topic.name, key),
          item,
          currentVersion === null ? null : decodeVersion(currentVersion!),
          seenBelow,
        )
      throw error
    })
    this.#onReceipt(item, receipt)
  }

  /** Large batches fill the index's tail at the cost of few events. */
  async #sendPlain(firstKey: string): Promise<void> {
    const random = this.#random
    const keys = [firstKey, randomKey(this.#context, random), randomElement(random, KEYS)]
    const records = Array.from({ length: randomElement(random, [1, 20, 60]) }, () => ({
      key: randomElement(random, keys),
      value: this.#plainValue(),
    }))
    const receipts = await (randomChance(random, 85) ? this.#accounts : this.#events).sendAll(records)
    for (const [i, receipt] of receipts.entries()) this.#onAcknowledged(records[i]!.key, receipt)
  }

  async #transact(firstKey: string): Promise<void> {
    const { client, clock } = this.#process
    const random = this.#random
    const records = [firstKey, firstKey, randomKey(this.#context, random)].map((key) => ({
      key,
      value: this.#plainValue(),
    }))
    const topic = randomChance(random, 85) ? this.#accounts : this.#events
    const receipts = await client.transaction(
      async (tx) => {
        const sent = await topic.sendAll(records, { tx })
        await sleep(clock, 100 * randomExponential(random))
        if (randomChance(random, 50)) throw new Declined()
        return sent
      },
      { timeoutMs: TRANSACTION_TIMEOUT_MS, producer: PRODUCER_LIMITS },
    )
    for (const [i, receipt] of receipts.entries()) this.#onAcknowledged(records[i]!.key, receipt)
  }

  #onReceipt(item: Item, receipt: Receipt & ItemReceipt): void {
    const { appends, logOf, onTrace } = this.#context
    onTrace(
      `${this.#process.name} ${JSON.stringify(item)}: ${receipt.topic}/${receipt.partition} at ${receipt.firstOffset}`,
    )
    appends.checkReceipt(logOf(receipt.topic, item.key), item, receipt)
    if (receipt.topic === ACCOUNTS) this.#ownEnds.set(item.key, receipt.offset + 1)
    else this.#context.onMark('item stored without an index')
    this.#onAcknowledged(item.key, receipt)
  }

  #onAcknowledged(key: string, { topic, partition, offset, token }: Receipt): void {
    this.#context.onAcknowledged(topicPartitionKey(topic, partition), offset)
    if (topic === ACCOUNTS) this.#context.tokens.set(key, token)
  }

  #onError(item: Item, thrown: unknown): VltavaError {
    const error = tolerate(this.#context, `${this.#process.name} ${JSON.stringify(item)}`, thrown)
    const kind = error.code === 'CONDITION_FAILED' ? 'conflict' : 'append error'
    this.#context.onMark(`${error.definite ? 'definite' : 'indefinite'} ${kind}`)
    if (error.definite) this.#context.appends.addDefiniteError(item, error.code)
    return error
  }

  async #tolerating(write: Promise<unknown>): Promise<void> {
    try {
      await write
    } catch (error) {
      if (!(error instanceof Declined)) tolerate(this.#context, this.#process.name, error)
    }
  }

  #plainValue(): string | null {
    return randomChance(this.#random, 20) ? null : `${this.#context.newName(this.#process)}.0`
  }

  #randomId(percent: number): AppendOptions {
    return randomChance(this.#random, percent) ? { id: `id-${this.#random.below(IDS)}` } : {}
  }

  /** Some calls give up during a fault, and some outlast it. */
  #timeout(): number {
    return this.#context.isCalm() ? REQUEST_TIMEOUT_MS : randomElement(this.#random, [300, 1_000, 5_000])
  }
}

function conditionOf({ ifVersion, ifEndOffset }: AppendOptions): Condition {
  if (ifEndOffset !== undefined) return { kind: 'end-offset', endOffset: ifEndOffset }
  if (ifVersion === undefined) return { kind: 'none' }
  return ifVersion === null ? { kind: 'absent' } : { kind: 'version', version: decodeVersion(ifVersion) }
}
