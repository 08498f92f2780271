// Users of a web shop. Each request reaches one of two servers, with the session in a cookie, and reads any replica. A causal
// consumer follows their topic.
import type { ConsumerRecord } from '../../../src/client/common/records.ts'
import type { ReadFrom } from '../../../src/client/reads/replica-choice.ts'
import type { Session } from '../../../src/client/session/session.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { type Placed, SessionPromises } from '../invariants/session-promises.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from './operator.ts'
import type { SideLoadOptions } from './side-load.ts'

const TIMEOUT_MS = 3_000
const decoder = new TextDecoder()

export class SessionUsers {
  readonly #options: SideLoadOptions
  readonly #promises = new SessionPromises()
  readonly #servers: readonly SimulatedClient[]
  /** By partition: how far users have seen it, and how far the causal consumer has delivered it. */
  readonly #seen = new Map<number, number>()
  readonly #delivered = new Map<number, number>()
  readonly #done = new AbortController()
  #values = 0

  constructor(options: SideLoadOptions) {
    this.#options = options
    this.#servers = ['rack-1', 'rack-2'].map((rack) => options.cluster.client({ options: { rack } }))
  }

  async run(): Promise<void> {
    await Promise.all([this.#follow(), this.#visitAll()])
    this.#promises.checkLosses()
  }

  async #visitAll(): Promise<void> {
    await Promise.all([
      this.#visit('careful', 'all'),
      this.#visit('hasty', 1),
      this.#visit('onlooker', 'all'),
    ])
    while ([...this.#seen].some(([partition, end]) => this.#passed(partition) < end))
      await sleep(this.#servers[0]!.clock, 100)
    this.#done.abort()
  }

  async #visit(user: string, acks: 1 | 'all'): Promise<void> {
    const { topic, plan, isStopping, thinkMs, onTrace, onMark } = this.#options
    const random = this.#options.random(user)
    const limits = { acks, deliveryTimeoutMs: TIMEOUT_MS, requestTimeoutMs: 1_000, maxBlockMs: TIMEOUT_MS }
    const servers = this.#servers.map((server) => ({ ...server, producer: server.client.producer(limits) }))
    let cookie = ''
    while (!isStopping()) {
      const { client, clock, producer } = randomElement(random, servers)
      const session = client.session(cookie, { producer })
      const request = { user, session, partition: random.below(topic.partitions) }
      const readFrom = randomElement<ReadFrom>(random, [
        'leader',
        'any',
        'any',
        'nearest',
        randomIntBetween(random, 1, plan.nodes),
      ])
      try {
        if (user !== 'onlooker' && randomChance(random, 70)) await this.#write(request, acks === 'all')
        if (randomChance(random, 60))
          await this.#read(request, { readFrom, maxWaitMs: randomElement(random, [0, 50, 700]) })
        // A reload, which goes back in time if it reaches a replica that is behind the first.
        if (randomChance(random, 40)) await this.#read(request, { readFrom: 'any', maxWaitMs: 50 })
      } catch (error) {
        if (!(error instanceof VltavaError) || error.code === 'UNKNOWN_SERVER_ERROR') throw error
        onTrace(`${user} ${error.code} ${error.message}`)
        onMark(`session ${error.code}`)
        const isLoss = error.code === 'TOKEN_TRUNCATED'
        demand(
          error.code !== 'INVALID_TOKEN' && !(isLoss && acks === 'all'),
          'FALSE-LOSS',
          () => `${user}: ${error.message}`,
        )
        if (isLoss) this.#promises.toldOfLoss(user, request.partition)
      }
      cookie = session.token()
      await sleep(clock, Math.max(60, thinkMs()) * randomExponential(random))
    }
  }

  /** Only users whose records cannot be lost write answers, so that the consumer never has a reason to give up. */
  async #write({ user, session, partition }: Request, isAnswer: boolean): Promise<void> {
    const { name: topic, partitions } = this.#options.topic
    const value = `s${++this.#values}`
    if (isAnswer) this.#promises.answers(user, value, partitions)
    const dependsOn = isAnswer ? session.token() : null
    const { offset, leaderEpoch } = await session.send({ topic, partition, value, dependsOn })
    this.#promises.wrote(user, { partition, offset, leaderEpoch, value })
  }

  async #read(
    { user, session, partition }: Request,
    how: { readonly readFrom: ReadFrom; readonly maxWaitMs: number },
  ): Promise<void> {
    const { topic, logStartOf, onTrace, onMark } = this.#options
    const page = await session.read({
      topic: topic.name,
      partition,
      from: { last: 5 },
      timeoutMs: TIMEOUT_MS,
      ...how,
    })
    const end = page.nextOffset
    onTrace(`${user} read ${partition} up to ${end} at ${page.brokerId}`)
    onMark('session read')
    this.#promises.read(user, {
      partition,
      logStart: logStartOf(partition),
      end,
      records: page.records.map(placed),
    })
    this.#seen.set(partition, Math.max(end, this.#seen.get(partition) ?? 0))
  }

  async #follow(): Promise<void> {
    const { cluster, topic, onTrace, onMark } = this.#options
    const { client, clock } = cluster.client()
    const { signal } = this.#done
    while (!signal.aborted) {
      this.#delivered.clear()
      const consumer = client.consumer({
        ...{ topic: topic.name, from: 'beginning', readFrom: 'any', autoOffsetReset: 'earliest', signal },
        ...{ causal: true, causalWaitMs: 3_600_000, maxBufferedBytes: 65_536, requestTimeoutMs: TIMEOUT_MS },
      })
      try {
        for await (const record of consumer) {
          const { unmetDependencies, partitions } = consumer.health()
          demand(
            unmetDependencies === 0,
            'CAUSAL',
            () => `the consumer gave up before ${placed(record).value}`,
          )
          if (partitions.some(({ waitsFor }) => waitsFor !== null)) onMark('an answer waited')
          this.#promises.delivered(placed(record), (partition) => this.#passed(partition))
          this.#delivered.set(record.partition, record.offset + 1)
        }
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        onTrace(`causal consumer ${error.code} ${error.message}`)
        await sleep(clock, 500)
      }
      await consumer.close()
    }
  }

  #passed(partition: number): number {
    return Math.max(this.#delivered.get(partition) ?? 0, this.#options.logStartOf(partition))
  }
}

interface Request {
  readonly user: string
  readonly session: Session
  readonly partition: number
}

function placed({ partition, offset, leaderEpoch, value }: ConsumerRecord): Placed {
  return { partition, offset, leaderEpoch, value: decoder.decode(value!) }
}
