// Stores the progress that a job's handler reports, and the result that it returns, in the worker's results topic. The result is stored
// before the job is accepted, so that a job that has succeeded has its result (ADR 91).
import { mayBeUnawaited } from '../../../base/async/promises.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { ID_HEADER, JOB_HEADER, JOB_ID_HEADER } from '../../../model/keys.ts'
import { SEND_ID_HEADER } from '../../../model/queues/jobs.ts'
import { jobKeyHeader, RESULT_KEY_HEADER } from '../../../model/queues/result-source.ts'
import { startCall } from '../../admin/admin-call.ts'
import { queryPermissions } from '../../admin/permissions.ts'
import { jobName } from '../../admin/queues/queue-text.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { nextRetryState, type RetryState, retryDelayMs } from '../../cluster/retry.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import { PermanentError } from '../../groups/permanent-error.ts'
import { mayHaveErasures } from '../../keys/erasures.ts'
import { type Delivery, RETURN } from '../../queues/delivery.ts'
import {
  describeResultsTopic,
  ID_KIND_HEADER,
  jobKey,
  RESULT_ID,
  type ResultsTopic,
} from '../jobs/job-result-format.ts'
import type { ResolvedQueueWorkerOptions } from './queue-worker-options.ts'
import type { WorkerHandler } from './worker-handler.ts'

/** Errors that concern one value. Any other would hit every job. */
const VALUE_ERRORS: ReadonlySet<string> = new Set([
  'INVALID_VALUE',
  'RECORD_TOO_LARGE',
  'MESSAGE_TOO_LARGE',
  'INVALID_ARGUMENT',
])

/** Where the progress and the result of a job go. */
interface Destination {
  readonly key: string
  /** The id of the result's append, by which the leader recognizes the result of a repeated job as a duplicate. */
  readonly resultId: string
  readonly headers: Readonly<Record<string, string>>
}

export class ResultWriter {
  readonly #context: ClientContext
  readonly #options: ResolvedQueueWorkerOptions
  readonly #results: ResultsTopic<unknown>
  readonly #stopWorker: (error: VltavaError) => void
  /** At most one entry for each running job. */
  readonly #retries = new Map<Delivery, RetryState>()

  constructor(
    context: ClientContext,
    options: ResolvedQueueWorkerOptions,
    stopWorker: (error: VltavaError) => void,
  ) {
    this.#context = context
    this.#options = options
    this.#results = options.results!
    this.#stopWorker = stopWorker
  }

  /** Why a result is not stored yet, if an append has failed. */
  get outage(): RetryState | null {
    return this.#retries.values().next().value ?? null
  }

  /**
   * Checks that results can be stored, before the first job runs. Otherwise the worker would run a job, stop at its result, and repeat the
   * job's effects at each restart.
   */
  async checkTopic(signal: AbortSignal): Promise<void> {
    const { name } = this.#results
    const call = startCall(this.#context, { signal }, 'work')
    const { topics } = await queryPermissions(call, { topics: [name], groups: [] })
    if (!topics.get(name)?.includes('write'))
      throw new VltavaError(
        'TOPIC_AUTHORIZATION_FAILED',
        `work: the option results needs an ACL for write on "${name}".`,
      )
    if ((await describeResultsTopic(call, name)).isCompacted)
      throw new VltavaError(
        'INVALID_CONFIG',
        `work: topic "${name}" is compacted, so the progress of a repeated job could replace its result. Set its cleanup.policy to delete.`,
      )
  }

  /**
   * Wraps the handler for one delivery: it gets a `progress` function, and its result is stored under the job's own key. With
   * `resultsByKey`, both are also stored under the record's key. `source` is the job as it was first consumed, which differs from the
   * delivered record if that is a replayed dead letter.
   */
  wrap(
    handler: WorkerHandler<unknown, unknown>,
    source: ConsumerRecord,
    delivery: Delivery,
  ): WorkerHandler<unknown, unknown> {
    const { group, resultsByKey } = this.#options
    // A replayed dead letter names its original topic, but not that topic's id, so look the id up.
    const origin = source === delivery.record ? null : this.#context.metadata.view.topic(source.topic)
    const key = jobKey(group, { ...source, topicId: (origin ?? delivery.lock.partition).topicId })
    // Only a topic with a key index can have erasures, so other results need not reveal the key of their job.
    const link = mayHaveErasures(this.#context, source.topic) ? jobKeyHeader(source.key) : {}
    const destinations: Destination[] = [{ key, resultId: RESULT_ID, headers: link }]
    let hasReturned = false
    const progress = (value: unknown): Promise<void> =>
      hasReturned || delivery.status !== 'open'
        ? Promise.resolve()
        : mayBeUnawaited(
            Promise.all(destinations.map((one) => this.#storeProgress(one, value, delivery.signal))).then(
              () => {},
            ),
          )
    return async (record) => {
      if (resultsByKey && record.key !== null) {
        if (typeof record.key !== 'string')
          throw new PermanentError('The option resultsByKey needs a topic whose keys are text.')
        const headers = {
          ...link,
          [RESULT_KEY_HEADER]: key,
          [JOB_ID_HEADER]: record.headers[ID_HEADER] ?? jobName(source),
        }
        destinations.push({ key: record.key, resultId: key, headers })
      }
      const idKind = idKindOf(source)
      const result = await handler(Object.assign(record, { progress }))
      hasReturned = true
      try {
        for (const one of destinations)
          await this.#storeResult(
            { ...one, headers: { ...one.headers, ...idKind } },
            result ?? null,
            delivery,
          )
      } finally {
        this.#retries.delete(delivery)
      }
    }
  }

  async #storeProgress({ key, headers }: Destination, value: unknown, signal: AbortSignal): Promise<void> {
    try {
      await this.#results.append(key, [value], { headers: { ...headers, [JOB_HEADER]: 'progress' }, signal })
    } catch (thrown) {
      if (signal.aborted) return
      const error = toVltavaError(thrown)
      this.#context.environment.log.warn('progress-not-stored', {
        group: this.#options.group,
        key,
        detail: error.message,
      })
      if (VALUE_ERRORS.has(error.code)) throw error
    }
  }

  /**
   * Appends the result. What follows a failed append depends on the error:
   * - The value is invalid or too large: the job fails for good.
   * - An outage: it retries for as long as the worker holds the job, because failing the attempt would run the handler again.
   * - Any other error would hit every job, so it gives the job back and stops the worker.
   */
  async #storeResult(
    { key, resultId, headers }: Destination,
    value: unknown,
    delivery: Delivery,
  ): Promise<void> {
    const { clock, random } = this.#context.environment
    const { signal } = delivery
    while (delivery.status === 'open') {
      const startedAtMs = clock.monotonicMs()
      try {
        await this.#results.append(key, [value], {
          id: resultId,
          headers: { ...headers, [JOB_HEADER]: 'result' },
          signal,
        })
        return
      } catch (thrown) {
        if (signal.aborted) return
        const cause = toVltavaError(thrown)
        if (VALUE_ERRORS.has(cause.code)) throw invalidResultError(this.#results.name, value, cause)
        const detail = `The result of a job cannot be stored in "${this.#results.name}". ${cause.message}`
        const error = new VltavaError(cause.code, detail, { cause })
        if (!cause.retriable && cause.code !== 'DELIVERY_TIMEOUT') {
          delivery.decide(RETURN)
          this.#stopWorker(error)
          return
        }
        const state = nextRetryState(this.#retries.get(delivery) ?? null, error, startedAtMs)
        this.#retries.set(delivery, state)
        await this.#context.backoffSleeper.sleep(retryDelayMs(state.failures, this.#context.settings, random))
      }
    }
  }
}

/**
 * The header that tells `result()` how the job was sent with its id: `until-finished` if with `unique` or a delay, and otherwise `plain`. A
 * job without an id gets no header, because it has no id to become free.
 */
function idKindOf({ headers }: ConsumerRecord): Destination['headers'] {
  const has = (name: string): boolean => headers.some(({ key }) => key === name)
  return has(ID_HEADER) ? { [ID_KIND_HEADER]: has(SEND_ID_HEADER) ? 'until-finished' : 'plain' } : {}
}

/** The error is permanent, because another attempt would repeat the job's effects, and most likely return the same result. */
function invalidResultError(topic: string, value: unknown, cause: VltavaError): PermanentError {
  const detail =
    value === null
      ? `The handler returned no result. Return one, or define "${topic}" with tombstones: true to store null.`
      : `The handler returned a result that cannot be stored. ${cause.message}`
  return new PermanentError(detail, { cause })
}
