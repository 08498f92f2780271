// `erase` and `erasureStatus` of a typed topic.
import type { Duration } from '../../../base/units.ts'
import type { Offset } from '../../../model/ids.ts'
import { startCall } from '../../admin/admin-call.ts'
import { integerOption, type OptionTable } from '../../common/options.ts'
import { toMs } from '../../common/unit-options.ts'
import type { AppendReceipt } from '../../keys/append-api.ts'
import { type ErasureStatus, fetchErasureStatus } from '../../keys/erasures.ts'
import { CALL_OPTIONS, checkOptions, ID_OPTION, TIMEOUT_DEFAULT_MS } from './key-options.ts'
import type { TopicKeys } from './topic-keys.ts'

interface ErasureCallOptions {
  /** How long the call may take, retries included; at most 5 minutes. Default 30 seconds. */
  readonly timeout?: Duration | undefined
  /** Ends the call with ABORTED. Default: none. */
  readonly signal?: AbortSignal | null | undefined
}

/** The options of `topic.erase()`. */
export interface EraseOptions extends ErasureCallOptions {
  /**
   * While the log has an erasure with this key and id, the call returns its receipt and erases nothing. So a repeat spares what was
   * written since the first call. 1 to 1,024 bytes. Default: random.
   */
  readonly id?: string | undefined
}

/** The options of `topic.erasureStatus()`. */
export interface ErasureStatusOptions extends ErasureCallOptions {
  /** The offset in the receipt of `erase`. It is needed once retention or compaction has removed the marker. Default: none. */
  readonly offset?: Offset | undefined
}

const ERASE_OPTIONS: OptionTable = { id: ID_OPTION, ...CALL_OPTIONS }

const STATUS_OPTIONS: OptionTable = {
  ...CALL_OPTIONS,
  offset: integerOption({ min: 0, max: Number.MAX_SAFE_INTEGER, fallback: 0 }),
}

export async function eraseKey(
  topic: TopicKeys,
  key: unknown,
  options: EraseOptions,
): Promise<AppendReceipt> {
  checkOptions(ERASE_OPTIONS, options, 'erase')
  const limits = topic.limitsOf(options, 'erase')
  const item = topic.itemOptionsOf({ id: options.id }, limits)
  return await topic.afterEarlierWrites(topic.keyBytesOf(key, limits), limits, (bytes) => {
    const tombstone = { topic: topic.format.topic, key: bytes, value: null }
    return topic.client.keys.append({
      ...topic.toItem([tombstone], item, null),
      isErasure: true,
    })
  })
}

export async function erasureStatusOf(
  topic: TopicKeys,
  key: unknown,
  options: ErasureStatusOptions,
): Promise<ErasureStatus | null> {
  checkOptions(STATUS_OPTIONS, options, 'erasureStatus')
  const { timeout = TIMEOUT_DEFAULT_MS, signal, offset = null } = options
  const limits = topic.limitsOf(options, 'erasureStatus')
  return await startCall(topic.client.context, { timeoutMs: toMs(timeout), signal }, limits.method).run(
    async (call) =>
      fetchErasureStatus(call, topic.format.topic, { key: await topic.keyBytesOf(key, limits), offset }),
  )
}
