// The states, ids and markers of transactions, which clients, leaders and coordinators share.
import { VltavaError } from './errors.ts'
import { TRANSACTIONAL_ID_MAX_CHARACTERS } from './limits.ts'

/** In the order of Kafka's state ids, which are stored. */
export const TRANSACTION_STATES = [
  'empty',
  'ongoing',
  'prepare-commit',
  'prepare-abort',
  'complete-commit',
  'complete-abort',
] as const
export type TransactionState = (typeof TRANSACTION_STATES)[number]

export const ISOLATION_LEVELS = ['read_committed', 'read_uncommitted'] as const
export type IsolationLevel = (typeof ISOLATION_LEVELS)[number]

/**
 * The protocol of a request. In version 1 the client adds each partition itself. In version 2 (KIP-890) the leader adds it, and
 * every transaction has its own producer epoch.
 */
export type TransactionVersion = 1 | 2

export interface ProducerIdAndEpoch {
  readonly producerId: number
  readonly producerEpoch: number
}

export interface TransactionalProducerIdentity extends ProducerIdAndEpoch {
  readonly transactionalId: string
}

/** The control record that ends a transaction in one partition. */
export interface TransactionMarker extends ProducerIdAndEpoch {
  readonly commit: boolean
  /** The leader epoch of the coordinator's partition of `__transaction_state`. */
  readonly coordinatorEpoch: number
}

/** Lone surrogates are excluded, because they do not round-trip through UTF-8. */
const TRANSACTIONAL_ID_PATTERN = /^[^\p{Cc}\p{Cs}]+$/u

export function transactionalIdValidationError(id: string): string | null {
  if (id.length <= TRANSACTIONAL_ID_MAX_CHARACTERS && TRANSACTIONAL_ID_PATTERN.test(id)) return null
  const shown = JSON.stringify(id.length > 60 ? `${id.slice(0, 60)}...` : id)
  return `A transactional id has 1 to ${TRANSACTIONAL_ID_MAX_CHARACTERS} characters without control characters, got ${shown}.`
}

export function checkTransactionalId(id: string): string {
  const problem = transactionalIdValidationError(id)
  if (problem !== null) throw new VltavaError('INVALID_REQUEST', problem)
  return id
}
