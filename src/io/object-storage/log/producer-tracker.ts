// Computes the state of idempotent producers and open transactions at the end of each uploaded object. A replica whose local log starts
// there needs that state (OBJ-17). A local log knows the state only for its own end, so the tracker takes the state stored with the
// previous object, and applies the batches of the new one.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { ProducerState } from '../../../core/log/producer-state.ts'
import { batchSizeOf, leaderEpochOf, producerIdOf } from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import { isNonNegativeInteger, isObject } from '../../storage/files/atomic-file.ts'
import { decodeProducers, encodeProducers } from '../../storage/state/producer-snapshot.ts'

/** An idle producer is kept for at least this number of objects, so that one jump of the wall clock does not expire it. */
const OBJECTS_BEFORE_EXPIRY_MIN = 4

interface StateOwner {
  readonly cpu: ChecksumsAndCodecs
  /** The partition's own directory in the store. A restored partition must not inherit the producer ids of its source. */
  readonly directory: string
}

interface ProducerTrackerOptions extends StateOwner {
  /** The producer state of the preceding object; null if there is none. */
  readonly previous: Uint8Array | null
  readonly wallMs: number
  /** producer.id.expiration.ms */
  readonly expirationMs: number
}

interface StoredProducerState {
  readonly savedAtMs: number
  /** In the format of a log's `producer-state` file. */
  readonly snapshot: unknown
}

/** Tracks the batches of one object. */
export class ProducerTracker {
  readonly #options: ProducerTrackerOptions
  readonly #state = new ProducerState()
  readonly #nowMs: number
  #leaderEpoch: LeaderEpoch = -1

  /** @throws VltavaError REMOTE_OBJECT_DAMAGED */
  constructor(options: ProducerTrackerOptions) {
    const { previous, wallMs, expirationMs } = options
    this.#options = options
    this.#nowMs = Math.max(0, Math.floor(wallMs))
    const stored = decodeProducerState(previous, options)
    if (stored === null) return
    // The producers have aged since the previous object, but each object may use up only a part of the expiration time.
    const ageMs = Math.min(
      Math.max(0, this.#nowMs - stored.savedAtMs),
      expirationMs / OBJECTS_BEFORE_EXPIRY_MIN,
    )
    this.#state.restore(decodeProducers(stored.snapshot, this.#nowMs - Math.floor(ageMs))!)
  }

  apply(bytes: Uint8Array, position: number): void {
    this.#leaderEpoch = leaderEpochOf(bytes, position)
    if (producerIdOf(bytes, position) < 0) return
    const batch = bytes.subarray(position, position + batchSizeOf(bytes, position))
    this.#state.onBatchesWritten(batch, this.#nowMs, this.#nowMs)
  }

  encode(endOffset: Offset): Uint8Array {
    const { cpu, directory, expirationMs } = this.#options
    this.#state.expire(this.#nowMs - expirationMs)
    // Drops the ended transactions: each object lists the aborted ones that overlap it.
    this.#state.transactions?.onLogStartAdvanced(endOffset)
    const state = { endOffset, leaderEpoch: this.#leaderEpoch, ...this.#state.snapshot() }
    const snapshot = encodeProducers(state, this.#nowMs)
    return cpu.encodeUtf8(JSON.stringify({ owner: directory, savedAtMs: this.#nowMs, snapshot }))
  }
}

/**
 * @returns null without bytes, and for the state of another partition.
 * @throws VltavaError REMOTE_OBJECT_DAMAGED
 */
export function decodeProducerState(
  bytes: Uint8Array | null,
  { cpu, directory }: StateOwner,
): StoredProducerState | null {
  if (bytes === null) return null
  const { owner, savedAtMs, snapshot } = parseObject(cpu.decodeUtf8(bytes))
  if (typeof owner === 'string' && owner !== directory) return null
  if (isNonNegativeInteger(savedAtMs) && decodeProducers(snapshot, 0) !== null) return { savedAtMs, snapshot }
  throw new VltavaError(
    'REMOTE_OBJECT_DAMAGED',
    `The producer state of an object in ${directory} cannot be read. If a newer release wrote it, upgrade this broker.`,
  )
}

function parseObject(json: string): Record<string, unknown> {
  try {
    const parsed: unknown = JSON.parse(json)
    return isObject(parsed) ? parsed : {}
  } catch {
    return {}
  }
}
