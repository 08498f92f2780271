// Replays one partition of a coordinator's topic at the start of a leader epoch. The replay rebuilds the shard, which is the coordinator's
// in-memory state for that partition.

import type { TaskScope } from '../../base/async/task-scope.ts'
import { equalBytes } from '../../base/bytes.ts'
import { nextOffsetOf } from '../../formats/record/batch-format.ts'
import { forEachBatch, visitRecords } from '../../formats/record/batch-reader.ts'
import { validateBatch } from '../../formats/record/batch-validation.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { CoordinatorTopic } from '../cluster/coordinator-topic.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

/** Loading is retried, because a corrupt log may be repaired meanwhile. */
const LOAD_RETRY_MS = 1_000
/** Replaying this much takes a few milliseconds; the event loop runs between reads. */
const LOG_READ_MAX_BYTES = 512 * 1024

export interface EncodedRecord {
  readonly key: Uint8Array
  /** null for a tombstone. */
  readonly value: Uint8Array | null
}

/** Rebuilds a shard's state. Throws VltavaError for an unreadable record: skipping it could bring back an older value. */
export interface Replay {
  /** Gets each batch in log order, including the empty ones that compaction leaves. */
  addBatch(batch: Uint8Array): void
  /** Called after each read from the log. Views of its batches must be dropped, or they would pin the read's buffer. */
  flush(): void
}

export class ShardLoader {
  readonly environment: BrokerEnvironment
  readonly topic: CoordinatorTopic
  readonly role: LeaderRole
  /** The scope of this leadership. */
  readonly tasks: TaskScope
  readonly #onAttemptEnded: () => void
  #isLoaded = false
  #loadError: VltavaError | null = null

  constructor(
    { environment, tasks }: FeatureContext,
    topic: CoordinatorTopic,
    role: LeaderRole,
    onAttemptEnded: () => void,
  ) {
    this.environment = environment
    this.topic = topic
    this.role = role
    this.tasks = tasks.child()
    this.#onAttemptEnded = onAttemptEnded
  }

  get isLoaded(): boolean {
    return this.#isLoaded
  }

  /** Whether the first attempt to load is in progress. After a failed attempt this is false, although loading is retried. */
  get isLoading(): boolean {
    return !this.#isLoaded && this.#loadError === null
  }

  /** Whether the shard's leadership has ended. Check this after every `await`. */
  get hasEnded(): boolean {
    return this.role.hasEnded || this.tasks.isStopped
  }

  /** Calls `install` with a complete replay, unless the leadership ends first. The shard gets requests only afterwards. */
  async load<R extends Replay>(newReplay: () => R, install: (replay: R) => void): Promise<void> {
    const replay = await this.#replayWithRetry(newReplay)
    if (replay === null || this.hasEnded) return
    install(replay)
    this.#isLoaded = true
    this.#onAttemptEnded()
  }

  requireLoaded(): void {
    if (this.#isLoaded) return
    const { role, topic } = this
    const location = `partition ${role.partition} of ${topic.name}`
    if (this.#loadError !== null)
      throw new VltavaError(
        'COORDINATOR_NOT_AVAILABLE',
        `The coordinator cannot read ${location}: ${this.#loadError.message}`,
      )
    const state = role.stateMachine.isHighWatermarkCurrent
      ? 'try again'
      : role.describeAwaitedReplicas(role.log.logEndOffset)
    throw new VltavaError('COORDINATOR_LOAD_IN_PROGRESS', `The coordinator is loading ${location}; ${state}.`)
  }

  #replayWithRetry<R extends Replay>(newReplay: () => R): Promise<R | null> {
    const { environment, topic, role } = this
    const onFailure = (error: VltavaError): void => {
      if (this.#loadError === null && !this.hasEnded)
        environment.log.warn(`${topic.contents}-not-loaded`, { partition: role.partition, error })
      this.#loadError = error
      this.#onAttemptEnded()
    }
    const onError = { retry: VltavaError, backoff: LOAD_RETRY_MS, onFailure }
    return this.tasks.retry({ name: `${topic.contents}-replay`, onError }, async () => {
      const replay = newReplay()
      return (await this.#replayLog(replay)) ? replay : null
    })
  }

  /**
   * Feeds the whole log to `replay`. Then waits until the replayed records are committed, since a later leader might otherwise lack them
   * (REP-46).
   * @returns false if the leadership ended
   */
  async #replayLog(replay: Replay): Promise<boolean> {
    const { role } = this
    const { cpu, clock } = this.environment
    const endOffset = role.log.logEndOffset
    let offset = role.log.logStartOffset
    while (offset < endOffset && !role.hasEnded) {
      const range = { offset, endOffset, maxBytes: LOG_READ_MAX_BYTES, atLeastOneBatch: true }
      const { batches: parts } = await role.read({ ...range, isolation: 'logEndOffset' })
      if (parts.length === 0)
        throw new VltavaError('STORAGE_ERROR', `The log has no batch at offset ${offset}.`)
      for (const bytes of parts) {
        forEachBatch(bytes, (position, sizeBytes) => {
          validateBatch(bytes, position, { cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES, origin: 'log' })
          replay.addBatch(bytes.subarray(position, position + sizeBytes))
          offset = nextOffsetOf(bytes, position)
        })
      }
      replay.flush()
      await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
    }
    return whenOffsetCommitted(role, endOffset)
  }
}

/** Resolves to false if the leadership ended before the high watermark reached the offset. */
export function whenOffsetCommitted(role: LeaderRole, endOffset: Offset): Promise<boolean> {
  if (role.hasEnded) return Promise.resolve(false)
  return new Promise((resolve) => {
    role.pendingAcks.add({ endOffset, isInternal: true, settle: (error) => resolve(error === null) })
    role.pendingAcks.release(role.highWatermark)
  })
}

interface ReplayedRecord extends EncodedRecord {
  readonly timestampMs: number
}

/**
 * Speeds up the loading of a coordinator's log in which only the latest record of each key matters.
 * Most records are soon overwritten, so only the latest record of a key is buffered. It is applied on `flush`, or when another key takes
 * its hash slot. Records of different keys may therefore be applied out of order.
 */
export class LatestValueReplay implements Replay {
  readonly #apply: (record: ReplayedRecord) => void
  readonly #latestByKeyHash = new Map<number, ReplayedRecord>()

  constructor(apply: (record: ReplayedRecord) => void) {
    this.#apply = apply
  }

  addBatch(batch: Uint8Array): void {
    visitRecords(batch, (cursor) => {
      const key = cursor.key()!
      let slot = 0
      for (let i = 0; i < key.length; i++) slot = (slot * 257 + key[i]!) & 0xffff
      const waiting = this.#latestByKeyHash.get(slot)
      if (waiting !== undefined && !equalBytes(waiting.key, key)) this.#apply(waiting)
      this.#latestByKeyHash.set(slot, { key, value: cursor.value(), timestampMs: cursor.timestampMs })
    })
  }

  flush(): void {
    for (const waiting of this.#latestByKeyHash.values()) this.#apply(waiting)
    this.#latestByKeyHash.clear()
  }
}
