import { planStoreTakeover, takeOverStore } from '../../../formats/protocol/object-store.ts'
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import { newBackupToken } from '../../../model/object-storage/backup-state.ts'
import { ANY_BROKER } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { booleanOption, type OptionsInput, resolveOptions } from '../../common/options.ts'
import { startCall, TIMEOUT_OPTIONS, type TimeoutOptions } from '../admin-call.ts'
import { pollResult } from './backup-admin.ts'

/** The data objects of one partition that the cluster does not know. */
export interface UnknownObjects {
  /** The name of the topic, or its id if the cluster does not have it. */
  readonly topic: string
  /** The partition. */
  readonly partition: PartitionIndex
  /** The lowest offset in them. */
  readonly startOffset: Offset
  /** Their number. */
  readonly objectCount: number
  /** Their size. */
  readonly sizeBytes: number
}

/**
 * Offsets that a partition expects in the store, and that cannot all be read there now. After a takeover, the cluster restores those
 * that are still in a data object or on a replica.
 */
export interface MissingHistory {
  /** The name of the topic. */
  readonly topic: string
  /** The partition. */
  readonly partition: PartitionIndex
  /** The first offset that is missing. */
  readonly startOffset: Offset
  /** The offset after the last one that is missing. */
  readonly endOffset: Offset
}

/** How the object store differs from what the cluster knows. */
export interface TakeoverPlan {
  /** The URL of the store, followed by the cluster id. */
  readonly prefix: string
  /** Why the cluster does not own the prefix; null if it does. */
  readonly refusal: string | null
  /** The data objects that no partition and no backup of this cluster needs. They include ordinary garbage. */
  readonly unknownObjectCount: number
  /** Their size. */
  readonly unknownBytes: number
  /** The same by partition, for at most 1,000 partitions. */
  readonly unknown: readonly UnknownObjects[]
  /** The number of partitions whose history in the store is incomplete. */
  readonly missingPartitionCount: number
  /** The first 1,000 of them. */
  readonly missing: readonly MissingHistory[]
  /** The ids of the backups that only the store knows. They are never deleted. */
  readonly unknownBackups: readonly string[]
  /** The ids of this cluster's backups that the store no longer has. */
  readonly missingBackups: readonly string[]
}

const TAKE_OVER_OPTIONS = {
  /** Lets the cluster delete the objects that it does not know, also those of an earlier takeover. Default false. */
  deleteUnknown: booleanOption(false),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `store.takeOver`. All are optional. */
export type TakeOverOptions = OptionsInput<typeof TAKE_OVER_OPTIONS>

/**
 * Decides which cluster owns the prefix in the object store: `client.admin.store`. A cluster that was started from copied or old
 * data directories only reads there until it takes over. Both methods need `alter` on the cluster.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const plan = await client.admin.store.planTakeover()
 * if (plan.refusal !== null && plan.missingPartitionCount === 0) await client.admin.store.takeOver()
 * ```
 */
export class StoreAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Compares the cluster with its prefix, and changes nothing. A broker lists every object, and `timeoutMs` applies to each request.
   * @throws VltavaError INVALID_CONFIG without a store; REMOTE_STORAGE_UNAVAILABLE
   */
  async planTakeover(options: TimeoutOptions = {}): Promise<TakeoverPlan> {
    const resolved = resolveOptions(TIMEOUT_OPTIONS, options, 'store.planTakeover')
    const token = newBackupToken(this.#context.environment.random)
    return await pollResult(startCall(this.#context, resolved, 'store.planTakeover'), planStoreTakeover, {
      token,
    })
  }

  /**
   * Makes this cluster the owner. Any other cluster with its id stops writing and deleting within a minute, and loses the history
   * that this one deletes from then on. For the owner, it does nothing except for `deleteUnknown`.
   * @throws VltavaError as `planTakeover`
   */
  async takeOver(options: TakeOverOptions = {}): Promise<void> {
    const { deleteUnknown, ...rest } = resolveOptions(TAKE_OVER_OPTIONS, options, 'store.takeOver')
    await startCall(this.#context, rest, 'store.takeOver').run((call) =>
      call.send(takeOverStore, { deletesUnknown: deleteUnknown }, ANY_BROKER),
    )
  }
}
