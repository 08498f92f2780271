// All mutants of the catalogue (7.1), those beside it, and the canaries (SIM-5).
import { CANARIES } from './canaries.ts'
import { CLIENT_MUTANTS } from './client-mutants.ts'
import { GRAY_MUTANTS, HALF_BROKEN_MUTANTS } from './gray-mutants.ts'
import { GROUP_MUTANTS } from './group-mutants.ts'
import { KEY_MUTANTS } from './keys/key-mutants.ts'
import type { Mutant } from './mutant.ts'
import { TIERING_MUTANTS } from './object-storage/tiering-mutants.ts'
import { OPERATIONS_MUTANTS } from './operations/operations-mutants.ts'
import { POSITION_MUTANTS } from './operations/position-mutants.ts'
import { PLACEMENT_MUTANTS } from './placement-mutants.ts'
import { PRODUCER_MUTANTS } from './producer-mutants.ts'
import { QUEUE_MUTANTS } from './queues/queue-mutants.ts'
import { RAFT_MUTANTS } from './raft-mutants.ts'
import { READ_MUTANTS } from './read-mutants.ts'
import { REPLICATION_MUTANTS } from './replication-mutants.ts'
import { SLOW_MUTANTS } from './slow/slow-mutants.ts'
import { STANDBY_MUTANTS } from './standby/standby-mutants.ts'
import { JOURNAL_MUTANTS, STORAGE_MUTANTS } from './storage-mutants.ts'
import { TRANSACTION_MUTANTS } from './transactions/transaction-mutants.ts'
import { WINDOW_MUTANTS } from './window-mutants.ts'

export const MUTANTS: readonly Mutant[] = [
  ...REPLICATION_MUTANTS,
  ...RAFT_MUTANTS,
  ...STORAGE_MUTANTS,
  ...JOURNAL_MUTANTS,
  ...CLIENT_MUTANTS,
  ...PRODUCER_MUTANTS,
  ...READ_MUTANTS,
  ...GROUP_MUTANTS,
  ...PLACEMENT_MUTANTS,
  ...GRAY_MUTANTS,
  ...HALF_BROKEN_MUTANTS,
  ...TRANSACTION_MUTANTS,
  ...QUEUE_MUTANTS,
  ...TIERING_MUTANTS,
  ...OPERATIONS_MUTANTS,
  ...POSITION_MUTANTS,
  ...SLOW_MUTANTS,
  ...KEY_MUTANTS,
  ...STANDBY_MUTANTS,
  ...WINDOW_MUTANTS,
  ...CANARIES,
]

/** @throws Error for an id that is none. */
export function mutantOf(id: string): Mutant {
  const mutant = MUTANTS.find((candidate) => candidate.id === id)
  if (mutant === undefined)
    throw new Error(`There is no mutant ${id}; there are ${MUTANTS.map((one) => one.id).join(', ')}.`)
  return mutant
}
