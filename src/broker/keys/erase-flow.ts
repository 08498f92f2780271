// The steps of the `erase-keys` API (ADR 100), in the order in which keys-feature.ts runs them:
//
// 1. End the delayed records of the keys, and append a *marker* for each key: a tombstone that erases its earlier records.
// 2. Cancel the jobs of the keys that queues have delivered. After this step, object-storage/backup/journal-erasures.ts notes the erasures
//    in the object store.
// 3. Wait until the markers have reached the *observers* (asynchronous replicas) and *standbys* (nodes for disaster recovery).
// 4. Wait until they are in each standby's *point*, the consistent state to which a recovery goes back.
//
// If one of steps 2 to 4 fails, it reports the committed erasures as `unknown`, so that the client repeats them.
//
// A *queue* is a Kafka share group, and a *job* is one of its records. A `SharePartitionHost` runs one queue in one partition, at its
// leader. Its `loaded.core` has the states of the jobs, once they are loaded. The *key index* of a partition finds the offsets of a key's
// records.

import { settledWithin } from '../../base/async/waiting.ts'
import { concatBytes } from '../../base/bytes.ts'
import { idHeaderOf } from '../../core/keys/index-batches.ts'
import type { RecordState } from '../../core/queues/record-ranges.ts'
import { type RequestOf, type ResponseOf, type WireError, wireError } from '../../formats/protocol/api.ts'
import type { eraseKeys } from '../../formats/protocol/erasure.ts'
import { advanceStandbyPoint } from '../../formats/protocol/peer/backups.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { erasureMarker } from '../../formats/record/special-batches.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import { type NodeId, type Offset, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { SharePartitionHost } from '../queues/share-partition-host.ts'
import { handleAppend } from './append-flow.ts'
import type { ItemValidator } from './append-item.ts'
import { indexRequiredError, type KeyContext, requireKeyCount, requireKeyPartition } from './key-context.ts'
import type { TimerErasure } from './timer-erasure.ts'

type Response = ResponseOf<typeof eraseKeys>
type Result = Response['partitions'][number]

/** The fields of an append's item that expects nothing of the key's latest record. */
const UNCONDITIONAL = {
  isIdGenerated: true,
  condition: 'none',
  expectedOffset: 0,
  expectedEpoch: -1,
} as const

export async function handleErase(
  context: KeyContext,
  timerErasure: TimerErasure,
  request: RequestOf<typeof eraseKeys>,
): Promise<Response> {
  const { clock, cpu } = context.environment
  requireKeyCount(request.partitions.reduce((sum, { items }) => sum + items.length, 0))
  const timestampMs = Math.max(0, Math.floor(clock.wallMs()))
  const batches: Uint8Array[] = []
  const partitions = request.partitions.map((target) => ({
    ...target,
    items: target.items.map(({ key, id, callNumber }) => {
      // By `id` the leader recognizes a retry, and by `callNumber` a client recognizes the marker of its own call.
      const batch = erasureMarker({ key, id, timestampMs, callNumber }, cpu)
      batches.push(batch)
      return { ...UNCONDITIONAL, key, batchBytes: batch.length }
    }),
  }))
  // The markers are appended like any other records with keys. The last argument ends a partition's delayed records of these keys.
  return await handleAppend(context, { ...request, partitions }, concatBytes(batches), (target) =>
    timerErasure.endTimers(target, validateMarker),
  )
}

/**
 * Checks that the topic has a key index (`keyPartition` is set only then), and that the key belongs in this partition. Returns the marker's
 * id, by which a repeated erasure is recognized.
 */
const validateMarker: ItemValidator = (context, role, { key }, batch) => {
  if (!role.limits.keyPartition) throw indexRequiredError(context, role, 'erase')
  requireKeyPartition(context, role, key!)
  const cursor = new RecordCursor(batch)
  cursor.next()
  return idHeaderOf(cursor)!
}

const DELIVERED_STATES: readonly RecordState[] = ['acquired', 'backoff', 'archiving']
const PAGE_OFFSETS = 1_024

interface CommittedErasure {
  readonly key: Uint8Array
  /** The offset of its marker. */
  readonly offset: Offset
}

/**
 * Cancels those jobs of the erased keys that a queue has delivered already: they run, wait for a retry or wait for their dead letter
 * (ADR 117). Undelivered jobs need nothing, because queues read the log through `UnerasedLog`, which hides them. The cancellations need
 * not be stored first, since a later leader skips these jobs anyway.
 */
export async function whenJobsAreCancelled(
  context: KeyContext,
  request: RequestOf<typeof eraseKeys>,
  response: Response,
): Promise<Response> {
  const partitions = response.partitions.map(async (result, p) => {
    const target = request.partitions[p]!
    const erasures = result.items.flatMap((item, i) =>
      isCommitted(item) ? [{ key: target.items[i]!.key, offset: item.baseOffset }] : [],
    )
    try {
      if (erasures.length > 0) await cancelJobsOfPartition(context, target, erasures)
      return result
    } catch (thrown) {
      return unconfirmed(result, toPartitionError(thrown))
    }
  })
  return { partitions: await Promise.all(partitions) }
}

/** @throws VltavaError KEY_INDEX_LOADING, STORAGE_ERROR */
async function cancelJobsOfPartition(
  { registry, shares, jobErrors }: KeyContext,
  partition: TopicPartition,
  erasures: readonly CommittedErasure[],
): Promise<void> {
  const index = registry.find(partitionKey(partition.topicId, partition.partition))?.keyIndex
  if (!index) return
  for (const host of shares.hostsOf(partition)) await cancelErasedJobs(host, index, erasures)
  // This starts the removal of the stored error texts of erased jobs, which may quote their records.
  jobErrors.wake()
}

async function cancelErasedJobs(
  host: SharePartitionHost,
  index: KeyIndex,
  erasures: readonly CommittedErasure[],
): Promise<void> {
  const delivered =
    host.loaded?.core.state.ranges.filter(({ state }) => DELIVERED_STATES.includes(state)) ?? []
  if (delivered.length === 0) return
  for (const { key, offset } of erasures) {
    const endOffset = Math.min(offset, delivered.at(-1)!.lastOffset + 1)
    let startOffset = Math.max(delivered[0]!.firstOffset, index.log.logStartOffset)
    while (startOffset < endOffset) {
      const page = await index.history({ keys: [key], startOffset, endOffset, limit: PAGE_OFFSETS })
      if (page === null) throw index.loadingError()
      for (const each of page.offsets) cancelIfDelivered(host, each)
      startOffset = page.endOffset
    }
  }
}

function cancelIfDelivered(host: SharePartitionHost, offset: Offset): void {
  try {
    if (!host.loaded?.core.cancel(offset, offset, DELIVERED_STATES)) return
  } catch (error) {
    // A share partition stores its jobs' states as ranges of offsets, and the cancellation would exceed their limit. That refusal happens
    // only for a job that is not running. It is harmless, because the erased job is skipped when it is due.
    if (error instanceof VltavaError) return
    throw error
  }
  host.onChange()
  host.notifyOfCancellations({ firstOffset: offset, lastOffset: offset })
}

/** Erasures are rare, so they poll, and the path of a follower's fetch stays as it is. */
const READERS_POLL_INTERVAL_MS = 10

/**
 * Holds back the response to an erasure until its marker has reached the observers and standbys. They serve consumers, but no commit waits
 * for them, so a read that follows the response could otherwise still get the erased records from them. One that the leader has not heard
 * from is not waited for: if it was down, it serves no indexed topic before it has caught up.
 */
export async function whenReadersHaveMarkers(
  { registry, tasks, environment: { clock } }: FeatureContext,
  { partitions: targets }: RequestOf<typeof eraseKeys>,
  response: Response,
  deadlineMs: number,
): Promise<Response> {
  const partitions = response.partitions.map(async (result, p) => {
    const committed = result.items.filter(isCommitted)
    if (committed.length === 0) return result
    const endOffset = Math.max(...committed.map(({ nextOffset }) => nextOffset))
    const findBehind = (): readonly number[] | undefined =>
      registry
        .find(partitionKey(targets[p]!.topicId, targets[p]!.partition))
        ?.leader?.observersBehind(endOffset)
    let behind = findBehind()
    while (behind !== undefined && behind.length > 0 && clock.monotonicMs() < deadlineMs) {
      await tasks.sleep(READERS_POLL_INTERVAL_MS)
      behind = tasks.isStopped ? undefined : findBehind()
    }
    if (behind?.length === 0) return result
    const error =
      behind === undefined
        ? wireError('NOT_LEADER_OR_FOLLOWER')
        : wireError(
            'REQUEST_TIMED_OUT',
            `The key is erased at the leader, but broker ${behind.join(' and ')}, an observer or standby, is behind and may still serve its records. Let it catch up or stop it, and erase again.`,
          )
    return unconfirmed(result, error)
  })
  return { partitions: await Promise.all(partitions) }
}

/** The share of the remaining time for which a standby waits. The rest lets its obstacle reach the client. */
const STANDBY_WAIT_SHARE = 0.8
const FENCE_CHECK_INTERVAL_MS = 100

/**
 * Holds back the response to an erasure until the consistent point of each running standby is past it. A recovery on a standby goes back to
 * that point (ADR 111), and would otherwise bring back the key's records, timers and jobs.
 */
export async function whenPointsHaveMarkers(
  context: FeatureContext,
  response: Response,
  deadlineMs: number,
): Promise<Response> {
  const running = (context.newestImage().standbys?.nodeIds ?? []).filter((id) => isRunning(context, id))
  if (running.length === 0 || !response.partitions.some(({ items }) => items.some(isCommitted)))
    return response
  const obstacles = await Promise.all(running.map((id) => findObstacle(context, id, deadlineMs)))
  const late = obstacles.findIndex((obstacle) => obstacle !== null)
  if (late < 0) return response
  const error = wireError(
    'REQUEST_TIMED_OUT',
    `The key is erased, but a recovery on standby ${running[late]} would bring it back, because its consistent point does not advance. Remove the cause or stop the standby, and erase again. ${obstacles[late]}`,
  )
  return { partitions: response.partitions.map((result) => unconfirmed(result, error)) }
}

/** Asks a standby to move its point past the erasure. Resolves to what prevents that, or to null if nothing does or it stops running. */
async function findObstacle(
  context: FeatureContext,
  standbyId: NodeId,
  deadlineMs: number,
): Promise<string | null> {
  const asked = askToAdvance(context, standbyId, deadlineMs)
  // A standby behind a silent link never responds, and is waited for only until the controller has noticed that.
  while (isRunning(context, standbyId)) {
    const pause = settledWithin(context.environment.clock, [asked], FENCE_CHECK_INTERVAL_MS)
    const obstacle = await Promise.race([asked, pause])
    // undefined means that only the pause has ended.
    if (obstacle !== undefined) return obstacle
  }
  return null
}

function isRunning({ newestImage }: FeatureContext, standbyId: NodeId): boolean {
  return newestImage().brokers.get(standbyId)?.fenced === false
}

async function askToAdvance(
  { peers, environment }: FeatureContext,
  standbyId: NodeId,
  deadlineMs: number,
): Promise<string | null> {
  const timeoutMs = Math.max(1, Math.floor(deadlineMs - environment.clock.monotonicMs()))
  const request = { timeoutMs: Math.floor(timeoutMs * STANDBY_WAIT_SHARE) }
  try {
    return (await peers.toBroker(standbyId, advanceStandbyPoint, request, { timeoutMs })).body.obstacle
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    // Erasures go on during a rolling upgrade, in which a standby may lack this request.
    return error.code === 'UNSUPPORTED_VERSION' ? null : error.message
  }
}

export function isCommitted({ outcome }: Result['items'][number]): boolean {
  return outcome === 'stored' || outcome === 'duplicate'
}

/** Reports the committed erasures of a partition as `unknown`. */
export function unconfirmed(result: Result, error: WireError): Result {
  const items = result.items.map((item) =>
    isCommitted(item) ? { ...item, outcome: 'unknown' as const, error } : item,
  )
  return { ...result, items }
}
