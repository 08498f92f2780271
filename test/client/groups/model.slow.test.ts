// Random seeks, pauses, rebalances, closes and failures against a model of at-least-once delivery. The model knows only which
// records a handler has finished, and which ones a seek was meant to skip.

import { describe, expect, it } from 'vitest'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { ConsumerRecord, GroupConsumer, RunOptions, VltavaError } from '../../../src/index.ts'
import { randomChance, randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import { errorOf } from '../../support/promises.ts'
import { logOfWarnings, type Shop, textOf, withShop } from '../shop.ts'

const PARTITIONS = [0, 1]
const RECORDS = 40
const ROUNDS = Number(process.env['GROUP_MODEL_ROUNDS'] ?? 8)
const STEPS = 25
const REVOKE_TIMEOUT_MS = 400

type Keys = readonly (readonly (string | null)[])[]

class Model {
  readonly violations: string[] = []
  readonly committed = PARTITIONS.map(() => 0)
  /** Finished, dead-lettered, or skipped on purpose. */
  readonly #settled = PARTITIONS.map(() => new Set<number>())
  readonly #keys: Keys
  readonly #concurrency: number

  constructor(keys: Keys, concurrency: number) {
    this.#keys = keys
    this.#concurrency = concurrency
  }

  settle(partition: number, from: number, to: number = from + 1): void {
    for (let offset = from; offset < to; offset++) this.#settled[partition]!.add(offset)
  }

  commit(partition: number, offset: number): void {
    this.committed[partition] = offset
    this.#requireSettled(partition, offset, { event: 'commit' })
  }

  /** @param running the other records that the handlers of this member have. */
  start({ partition, offset, key }: ConsumerRecord, running: readonly ConsumerRecord[]): void {
    if (this.#concurrency === 1) this.#requireSettled(partition, offset, { event: 'start' })
    else if (key !== null) this.#requireSettled(partition, offset, { event: 'start', key: textOf(key) })
    if (running.length >= this.#concurrency) this.violations.push(`${running.length + 1} handlers run`)
    if (key !== null && running.some((other) => textOf(other.key) === textOf(key)))
      this.violations.push(`two handlers have the key of ${partition}@${offset}`)
  }

  #requireSettled(
    partition: number,
    end: number,
    { event, key }: { readonly event: string; readonly key?: string },
  ): void {
    const open = this.#keys[partition]!.findIndex(
      (its, offset) =>
        offset < end && (key === undefined || its === key) && !this.#settled[partition]!.has(offset),
    )
    if (open !== -1)
      this.violations.push(`the ${event} of ${partition}@${end} passes the unfinished offset ${open}`)
  }
}

interface Member {
  readonly consumer: GroupConsumer
  /** The records in the handlers of the present `run`. */
  running: ConsumerRecord[]
}

/** One group that reads the topic to its end. */
class Round {
  readonly model: Model
  readonly #shop: Shop
  readonly #random: Random
  readonly #group: string
  readonly #options: RunOptions & { readonly concurrency: number }
  readonly #members: Member[] = []
  readonly #runs: Promise<void>[] = []
  #isCalm = false

  constructor(
    shop: Shop,
    { keys, concurrency, seed }: { readonly keys: Keys; readonly concurrency: number; readonly seed: number },
  ) {
    const random = seededRandom(seed)
    this.model = new Model(keys, concurrency)
    this.#shop = shop
    this.#random = random
    this.#group = `group-${seed}`
    const retry = {
      attempts: randomIntBetween(random, 1, 3),
      backoffMs: randomElement(random, [0, 30, 300]),
      deadLetterTopic: randomElement(random, [null, 'refunds']),
    }
    this.#options = { concurrency, maxAheadRecords: randomElement(random, [1, 6, 1_000]), retry }
  }

  async play(): Promise<void> {
    const { sim } = this.#shop
    this.#join()
    for (let step = 0; step < STEPS; step++) {
      await sim.sleep(this.#random.below(120))
      this.#disturb(randomElement(this.#random, this.#members))
    }
    this.#isCalm = true
    for (const { consumer } of this.#members) consumer.resume()
    const { committed, violations } = this.model
    await sim.until(() => violations.length > 0 || committed.every((offset) => offset === RECORDS), {
      what: `${this.#group} ends`,
    })
    await Promise.all([...this.#members.map(({ consumer }) => consumer.close()), ...this.#runs])
  }

  #join(): void {
    const random = this.#random
    const log = logOfWarnings((event, { partition, offset }) => {
      if (event === 'dead-letter-sent') this.model.settle(partition as number, offset as number)
    })
    const consumer = this.#shop.sim.client({ log }).consumer({
      ...{ group: this.#group, topics: ['orders'], from: 'beginning', revokeTimeoutMs: REVOKE_TIMEOUT_MS },
      ...{
        autoCommitIntervalMs: 5,
        causal: randomChance(random, 25),
        maxBufferedBytes: randomElement(random, [2 ** 16, 2 ** 24]),
      },
      onCommitted: (positions) => {
        for (const { partition, offset } of positions) this.model.commit(partition, offset)
      },
    })
    const member = { consumer, running: [] }
    this.#members.push(member)
    this.#runs.push(this.#run(member))
  }

  /** Runs again after each failure, and sometimes follows its advice. */
  async #run(member: Member): Promise<void> {
    while (!member.consumer.isClosed) {
      const running: ConsumerRecord[] = []
      member.running = running
      const handler = async (record: ConsumerRecord): Promise<void> => {
        this.model.start(record, running)
        running.push(record)
        await this.#handle(member, record).finally(() => running.splice(running.indexOf(record), 1))
      }
      const error = await errorOf(member.consumer.run(handler, this.#options))
      if (error !== null) this.#failed(member, error)
    }
  }

  #failed(member: Member, { code, message }: VltavaError): void {
    if (code !== 'HANDLER_FAILED') this.model.violations.push(message)
    const advice = /of partition (\d+) .* seek to offset (\d+)/.exec(message)
    if (advice === null || randomChance(this.#random, 50)) return
    const [partition, target] = [Number(advice[1]), Number(advice[2])]
    this.model.settle(partition, target - 1)
    seekIfHeld(member, { topic: 'orders', partition }, target)
  }

  async #handle(member: Member, record: ConsumerRecord): Promise<void> {
    const random = this.#random
    const { topic, partition, offset } = record
    const hangs = !this.#isCalm && randomChance(random, 2)
    await this.#shop.sim.sleep(hangs ? 2 * REVOKE_TIMEOUT_MS : randomElement(random, [0, 5, 20, 150]))
    const action = this.#isCalm ? 'finish' : randomElement(random, ACTIONS)
    const named = randomChance(random, 50) ? record : { topic, partition }
    if (action === 'throw') throw new Error('declined')
    if (action === 'finish') this.model.settle(partition, offset)
    else if (action === 'again') member.consumer.seek(named, offset)
    else if (action === 'back')
      member.consumer.seek(named, Math.max(0, offset - randomIntBetween(random, 1, 4)))
    else {
      const target = Math.min(RECORDS, offset + randomIntBetween(random, 1, 3))
      this.model.settle(partition, offset, target)
      member.consumer.seek(named, target)
    }
  }

  #disturb(member: Member): void {
    const random = this.#random
    const { consumer, running } = member
    const partition = randomElement(random, PARTITIONS)
    const place = { topic: 'orders', partition }
    const furthest = Math.max(
      -1,
      ...running.filter((one) => one.partition === partition).map(({ offset }) => offset),
    )
    const action = randomElement(random, [
      'pause',
      'resume',
      'resume',
      'back',
      'forward',
      'join',
      'close',
    ] as const)
    if (action === 'pause') consumer.pause(randomChance(random, 50) ? [place] : undefined)
    else if (action === 'resume') consumer.resume()
    else if (action === 'back')
      seekIfHeld(member, place, Math.max(furthest, this.model.committed[partition]! - 2, 0))
    else if (action === 'forward' && furthest >= 0) {
      const target = Math.min(RECORDS, furthest + randomIntBetween(random, 1, 3))
      this.model.settle(partition, furthest, target)
      seekIfHeld(member, place, target)
    } else if (action === 'join' && this.#members.length < 2) this.#join()
    else if (action === 'close') {
      this.#members.splice(this.#members.indexOf(member), 1)
      this.#runs.push(consumer.close())
      if (this.#members.length === 0) this.#join()
    }
  }
}

const ACTIONS = [
  ...Array.from({ length: 10 }, () => 'finish' as const),
  'throw',
  'throw',
  'throw',
  'again',
  'back',
  'forward',
] as const

function seekIfHeld(
  { consumer }: Member,
  place: { readonly topic: string; readonly partition: number },
  offset: number,
): void {
  if (consumer.assignment().some(({ partition }) => partition === place.partition))
    consumer.seek(place, offset)
}

describe('GroupConsumer: run against a model', () => {
  it.each([1, 2, 4, 32])(
    'concurrency %i -> no record is skipped, no commit passes an unfinished one, and keys keep their order',
    (concurrency) =>
      withShop({ partitions: PARTITIONS.length }, async (shop, sim) => {
        const keys = PARTITIONS.map(() =>
          Array.from({ length: RECORDS }, () => randomElement(sim.random, ['a', 'a', 'b', 'c', 'd', null])),
        )
        // Large enough that the small buffer throttles and evicts.
        const value = new Uint8Array(6 * 1024)
        for (let offset = 0; offset < RECORDS; offset += 2)
          await Promise.all(
            PARTITIONS.map((partition) =>
              shop.fill(keys[partition]!.slice(offset, offset + 2), { partition, value }),
            ),
          )
        for (let i = 0; i < ROUNDS; i++) {
          const seed = 1_000 * concurrency + i
          const round = new Round(shop, { keys, concurrency, seed })
          await round.play()
          expect(round.model.violations, `seed ${seed}`).toEqual([])
        }
      })(),
  )
})
