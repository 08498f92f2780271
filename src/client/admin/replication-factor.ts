// `admin.alterReplicationFactor`. The controller carries out the change, so it goes on when the caller stops waiting.

import { alterReplicationFactor, describeReplicationFactor } from '../../formats/protocol/reassignments.ts'
import { VltavaError } from '../../model/errors.ts'
import { INT32_MAX } from '../../model/id-schemas.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import { type Call, CONTROLLER } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import {
  booleanOption,
  type OptionsInput,
  requireObject,
  requireTopicName,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import { listenerOption, startCall, TIMEOUT_OPTIONS } from './admin-call.ts'
import { awaitPropagation } from './metadata-freshness.ts'
import { checkedThrottle, followMoves, THROTTLE_OPTION } from './reassign-calls.ts'

/** The pause between polls is at least 1 ms for this many partitions, because each poll makes the controller read all of them. */
const PARTITIONS_PER_PAUSE_MS = 20

/** How far a change of the replication factor is. */
export interface ReplicationFactorProgress {
  /** The number of partitions of the topic. */
  readonly partitions: number
  /** The partitions that do not have the new factor yet. */
  readonly partitionsLeft: number
  /** Why one of them cannot go on for now, such as a broker that is down; null if all can. */
  readonly obstacle: string | null
}

/** The result of `admin.alterReplicationFactor`. */
export interface ReplicationFactorAltered {
  /** The factor that the partitions get. */
  readonly replicationFactor: number
}

const ALTER_REPLICATION_FACTOR_OPTIONS = {
  /** Resolve only once every partition has the new factor. Default false. */
  wait: booleanOption(false),
  /** With `wait`, called about twice a second or more often. */
  onProgress: listenerOption<ReplicationFactorProgress>(),
  /** The most bytes per second that each broker sends and receives for this change; at least 1,024. It ends with the change. Default: none. */
  throttleBytesPerSecond: THROTTLE_OPTION,
  /** Check the change without making it. Default false. */
  validateOnly: booleanOption(false),
  /** The timeout of each request, including retries; the wait has none. 100 to 300,000 ms, default 30,000. */
  timeoutMs: TIMEOUT_OPTIONS.timeoutMs,
  /** Aborts the call. A change that was accepted goes on. */
  signal: TIMEOUT_OPTIONS.signal,
} as const

/** The options of `admin.alterReplicationFactor`. */
export interface AlterReplicationFactorOptions extends OptionsInput<typeof ALTER_REPLICATION_FACTOR_OPTIONS> {
  /** The name of the topic, which may be an internal one. */
  readonly topic: string
  /** Replicas per partition, not counting observers. `'default'` forgets an earlier choice, and takes the cluster's default. */
  readonly replicationFactor: number | 'default'
}

export async function changeReplicationFactor(
  context: ClientContext,
  options: AlterReplicationFactorOptions,
): Promise<ReplicationFactorAltered> {
  const method = 'alterReplicationFactor'
  const { topic, replicationFactor: wanted, ...rest } = requireObject(options, method)
  requireTopicName(topic, method)
  if (wanted !== 'default' && !(Number.isInteger(wanted) && Math.abs(wanted) <= INT32_MAX))
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `${method}: replicationFactor must be a whole number or 'default', got ${showValue(wanted)}.`,
    )
  const { wait, onProgress, validateOnly, throttleBytesPerSecond, timeoutMs, signal } = resolveOptions(
    ALTER_REPLICATION_FACTOR_OPTIONS,
    rest,
    method,
  )
  return await startCall(context, { timeoutMs, signal }, method).run(async (call) => {
    const request = {
      topic,
      replicationFactor: wanted === 'default' ? null : wanted,
      validateOnly,
      throttleBytesPerSecond: await checkedThrottle(call, throttleBytesPerSecond),
    }
    const { replicationFactor, metadataOffset } = await call.send(alterReplicationFactor, request, CONTROLLER)
    if (validateOnly) return { replicationFactor }
    const endOffset = wait
      ? await followChange(call, { topic, replicationFactor }, onProgress)
      : metadataOffset
    await awaitPropagation(wait ? call.renewed() : call, endOffset)
    call.context.metadata.invalidateTopic(topic)
    return { replicationFactor }
  })
}

/** @returns a metadata offset at which the change is complete */
function followChange(
  call: Call,
  change: { readonly topic: string; readonly replicationFactor: number },
  onProgress: ((progress: ReplicationFactorProgress) => void) | null,
): Promise<MetadataOffset> {
  let pauseMinMs = 0
  return followMoves<MetadataOffset>(
    async () => {
      const { metadataOffset, target, ...progress } = await call
        .renewed()
        .send(describeReplicationFactor, change, CONTROLLER)
      onProgress?.(progress)
      pauseMinMs = progress.partitions / PARTITIONS_PER_PAUSE_MS
      // `target` is the factor that the controller is still working toward; null once it has finished or given up.
      if (target === change.replicationFactor) return { left: progress.partitionsLeft }
      if (progress.partitionsLeft === 0) return { outcome: metadataOffset }
      throw new VltavaError(
        'REASSIGNMENT_IN_PROGRESS',
        `The change of ${change.topic} to replication factor ${change.replicationFactor} has ended with ${progress.partitionsLeft} of ` +
          `${progress.partitions} partitions left, because somebody ${target === null ? 'reassigned them or cancelled a move' : `asked for ${target}`}. ` +
          'Repeat the change if you still want it.',
      )
    },
    (ms) => call.pause(Math.max(ms, pauseMinMs)),
  )
}
