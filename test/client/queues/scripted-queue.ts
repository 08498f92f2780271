// A queue worker against brokers whose share-fetch and share-acknowledge responses the test writes.
import { deferred } from '../../../src/base/async/promises.ts'
import { type RequestOf, wireError } from '../../../src/formats/protocol/api.ts'
import { findCoordinator } from '../../../src/formats/protocol/groups.ts'
import { describeQueue } from '../../../src/formats/protocol/queue-admin.ts'
import {
  closeShareSession,
  leaveQueue,
  queueHeartbeat,
  shareAcknowledge,
  shareFetch,
} from '../../../src/formats/protocol/queues.ts'
import { type QueueRecord, type QueueWorker, type QueueWorkerOptions, text } from '../../../src/index.ts'
import type { Router } from '../../../src/io/net/router.ts'
import { type ErrorName, VltavaError } from '../../../src/model/errors.ts'
import type { QueuePolicy, QueuePolicyConflict } from '../../../src/model/queues/queue-policy.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import type { FakeTopic } from '../fake-cluster.ts'
import { type Harness, makeHarness, type Watched, watch } from '../harness.ts'

export const LOCK_MS = 3_000

type Acknowledgement = RequestOf<typeof shareAcknowledge>['acknowledgements'][number]

export interface FetchResponse {
  /** The first offset and the number of records. */
  readonly records?: readonly [number, number]
  readonly hasMore?: boolean
  readonly error?: ErrorName
  readonly deliveryCount?: number
  /** Replaces the batch of the records. */
  readonly payload?: Uint8Array
}

export interface PendingFetch extends RequestOf<typeof shareFetch> {
  readonly brokerId: number
  readonly respond: (response: FetchResponse) => void
}

export interface Job extends Pick<QueueRecord<string>, 'signal'> {
  readonly finish: () => void
  readonly fail: (error: unknown) => void
}

export class ScriptedQueue {
  readonly harness: Harness
  readonly topic: FakeTopic
  /** The fetches without a response. Those that neither acquire nor wait succeed by themselves. */
  readonly fetches = new Set<PendingFetch>()
  /** The requests other than fetches and heartbeats, such as `accept 0-4, release 5-5`. */
  readonly requests: string[] = []
  readonly acknowledgements: Acknowledgement[] = []
  readonly heartbeats: RequestOf<typeof queueHeartbeat>[] = []
  /** By offset. */
  readonly jobs = new Map<number, Job>()
  readonly failures: { readonly offset: number; readonly action: string; readonly error: VltavaError }[] = []
  /** Such as `accept 3 confirmed`. */
  readonly outcomes: string[] = []
  onAcknowledge: (one: Acknowledgement) => ErrorName | null | Promise<ErrorName | null> = () => null
  heartbeatError: ErrorName | null = null
  conflicts: readonly QueuePolicyConflict[] = []
  /** What the queue has before the worker joins; null if it does not exist. */
  policy: QueuePolicy | null = null
  worker!: QueueWorker
  done!: Watched<void>
  #lockId = 0

  constructor(harness: Harness, leaders: readonly number[]) {
    this.harness = harness
    this.topic = harness.cluster.addTopic('jobs', leaders)
  }

  /** Without a handler, each job runs until the test ends it. */
  async start(
    options: QueueWorkerOptions = {},
    handler?: (job: QueueRecord<string>) => unknown,
  ): Promise<void> {
    const hold = ({ offset, signal }: QueueRecord<string>): Promise<void> =>
      new Promise((finish, fail) => void this.jobs.set(offset, { signal, finish, fail }))
    this.worker = this.harness.client.topic('jobs', { value: text() }).work('senders', handler ?? hold, {
      deadLetter: false,
      onError: (error, { offset, action }) =>
        this.failures.push({ offset, action, error: error as VltavaError }),
      onAcknowledged: ({ type, offset, outcome }) => this.outcomes.push(`${type} ${offset} ${outcome}`),
      ...options,
    })
    this.done = watch(this.worker.done)
    await this.run()
  }

  /** By default just long enough for the backoff after an empty response. */
  run(ms = 10): Promise<void> {
    return this.harness.clock.run(ms)
  }

  /** The pending fetches, such as `broker 1: 5 parked`. */
  get pending(): readonly string[] {
    return [...this.fetches]
      .map(
        ({ brokerId, maxRecords, maxWaitMs }) =>
          `broker ${brokerId}: ${maxRecords}${maxWaitMs > 0 ? ' parked' : ''}`,
      )
      .sort()
  }

  /** Responds to the broker's oldest pending fetch. */
  async respond(response: FetchResponse, brokerId = 1): Promise<void> {
    ;[...this.fetches].find((one) => one.brokerId === brokerId)!.respond(response)
    await this.run()
  }

  /** Starts a worker and gives it records from offset 0 on. */
  async startWith(count: number, options: QueueWorkerOptions = {}): Promise<void> {
    await this.start({ concurrency: count, ...options })
    await this.respond({ records: [0, count] })
  }

  async finish(...offsets: readonly number[]): Promise<void> {
    for (const offset of offsets) this.jobs.get(offset)!.finish()
    await this.run()
  }

  /** Why the job's signal has aborted; null if it has not. */
  abortReason(offset: number): VltavaError | null {
    const { signal } = this.jobs.get(offset)!
    return signal.aborted ? (signal.reason as VltavaError) : null
  }

  serve(router: Router, brokerId: number): void {
    router.handle(findCoordinator, () => ({
      body: { brokerId: 3, topicId: 'offsets'.padEnd(22, '0'), partition: 0, leaderEpoch: 0 },
    }))
    router.handle(describeQueue, () => {
      if (this.policy === null) throw new VltavaError('GROUP_ID_NOT_FOUND')
      const topic = { topic: 'jobs', topicId: 'jobs'.padEnd(22, '0'), policy: this.policy, partitions: [] }
      return { body: { members: [], topics: [topic] } }
    })
    router.handle(queueHeartbeat, ({ body }) => {
      this.heartbeats.push(body)
      if (this.heartbeatError !== null) throw new VltavaError(this.heartbeatError)
      return { body: { heartbeatIntervalMs: 5_000, conflicts: this.conflicts } }
    })
    for (const api of [leaveQueue, closeShareSession])
      router.handle(api, () => {
        this.requests.push(api.name)
        return { body: {} }
      })
    router.handle(shareAcknowledge, async ({ body: { acknowledgements } }) => {
      this.acknowledgements.push(...acknowledgements)
      this.requests.push(
        acknowledgements.map((one) => `${one.type} ${one.firstOffset}-${one.lastOffset}`).join(', '),
      )
      const codes = await Promise.all(acknowledgements.map(async (one) => this.onAcknowledge(one)))
      return { body: { errors: codes.map((code) => code && wireError(code)) } }
    })
    router.handle(shareFetch, async ({ body, connection }) => {
      if (body.maxRecords === 0 && body.maxWaitMs === 0) return { body: { partitions: [], hasMore: true } }
      const response = deferred<FetchResponse>()
      const fetch = { ...body, brokerId, respond: response.resolve }
      this.fetches.add(fetch)
      const stopWatching = connection.onClose(() => response.resolve({}))
      const result = this.#toResponse(body, await response.promise)
      stopWatching()
      this.fetches.delete(fetch)
      return result
    })
  }

  #toResponse({ topics }: RequestOf<typeof shareFetch>, response: FetchResponse) {
    const { records: [firstOffset, count] = [0, 0], hasMore = false, error, deliveryCount = 1 } = response
    const records = Array.from({ length: count }, (_, i) => record(`job ${firstOffset + i}`))
    const batches =
      count === 0 ? [] : [response.payload ?? batchOf(records, { baseOffset: firstOffset, leaderEpoch: 0 })]
    const partition = {
      topicId: topics[0]!.topicId,
      partition: topics[0]!.partitions[0]!,
      error: error === undefined ? null : wireError(error),
      lockId: ++this.#lockId,
      lockDurationMs: LOCK_MS,
      deliveryCountLimit: 3,
      hasDeadLetterTopic: false,
      acquired: count === 0 ? [] : [{ firstOffset, lastOffset: firstOffset + count - 1, deliveryCount }],
      batchesBytes: batches[0]?.length ?? 0,
    }
    return {
      body: { partitions: count > 0 || error ? [partition] : [], hasMore },
      payload: batches,
    }
  }
}

/** Broker 3 is the coordinator. */
export async function scriptedQueue(leaders: readonly number[] = [1]): Promise<ScriptedQueue> {
  const queue = new ScriptedQueue(await makeHarness(), leaders)
  for (const broker of queue.harness.cluster.brokers.values()) {
    await broker.stop()
    broker.onStart = (router) => queue.serve(router, broker.id)
    await broker.start()
  }
  return queue
}
