// Before a leader appends a transaction's first batch, the coordinator must confirm the transaction (KIP-890). The leader first creates a
// guard, which the transaction's marker invalidates. So a batch is never appended after that marker.

import {
  HEADER_BYTES,
  isTransactional,
  MAGIC,
  magicOf,
  producerEpochOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TransactionVersion } from '../../model/transactions/transaction.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { TransactionVerification, VerificationGuard } from '../partition/verification-guards.ts'

export interface ProduceOptions {
  readonly permissions: Permissions
  /** `permissions` cannot name the sender, because all unrestricted callers share one instance. */
  readonly principal: string
  readonly acks: -1 | 0 | 1
  readonly timeoutMs: number
  /** The caller has checked that the client may write to this id. */
  readonly transactionalId?: string | null
  /** Default 2. */
  readonly transactionVersion?: TransactionVersion
}

export interface TransactionalAppend {
  /** The guard holds only in this leadership. */
  readonly role: LeaderRole
  readonly guard: VerificationGuard
  readonly version: TransactionVersion
}

/** Checks only the first batch, because the log refuses a batch with a producer id unless it is the only one. */
export function isTransactionalAppend(batches: Uint8Array): boolean {
  return batches.length >= HEADER_BYTES && isTransactional(batches, 0) && magicOf(batches, 0) === MAGIC
}

/**
 * Returns the guard of the batch's transaction, and starts its verification if necessary. The caller awaits `guard.verification`, and calls
 * `requireStillGuarded` right before the append.
 */
export function guardAppend(
  role: LeaderRole,
  batch: Uint8Array,
  { acks, transactionalId = null, transactionVersion: version = 2 }: ProduceOptions,
  verifier: TransactionVerification,
): TransactionalAppend {
  if (transactionalId === null)
    throw new VltavaError(
      'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
      'A request with a transactional batch must name its transactional id.',
    )
  // A failover could lose an acknowledged batch, and the rest of the transaction would still commit.
  if (acks !== -1)
    throw new VltavaError('INVALID_REQUEST', `A transactional batch needs acks=all, got acks=${acks}.`)
  const producer = {
    transactionalId,
    producerId: producerIdOf(batch, 0),
    producerEpoch: producerEpochOf(batch, 0),
  }
  const verify = (): Promise<void> => verifier.verify(producer, role, version).catch(throwAsProduceError)
  return { role, version, guard: role.verificationGuards.acquire(producer, verify) }
}

export function requireStillGuarded({ role, guard }: TransactionalAppend): void {
  if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER', undefined, { definite: true })
  guard.requireValid()
}

/** Producers expect no coordinator errors in a produce response. All of them retry NOT_ENOUGH_REPLICAS. */
function throwAsProduceError(error: unknown): never {
  if (!(error instanceof VltavaError)) throw error
  if (error.code === 'PRODUCER_FENCED') throw new VltavaError('INVALID_PRODUCER_EPOCH', error.message)
  if (error.code === 'COORDINATOR_NOT_AVAILABLE') throw new VltavaError('NOT_ENOUGH_REPLICAS', error.message)
  throw error
}
