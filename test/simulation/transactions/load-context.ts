// What the clients of a run with transactions share.
import type { Random } from '../../../src/base/random.ts'
import type { ProducerRecord } from '../../../src/client/common/records.ts'
import type { TopicPartitionKey } from '../../../src/core/history-checker/history.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { randomChance } from '../../../src/testing/process/random-choices.ts'
import type { RecordedProcessOptions } from '../../../src/testing/recording/recorded-process.ts'
import type { LogObserver } from '../modelled/log-observer.ts'
import { idHeaders } from '../modelled/record-ids.ts'
import type { SideLoadOptions } from '../run/side-load.ts'
import type { TransactionsPlan } from '../run/simulation-plan.ts'
import { BALANCES, PARTITIONS, SCRATCH } from './transaction-plan.ts'

export const REQUEST_TIMEOUT_MS = 3_000
export const PRODUCER_LIMITS = {
  deliveryTimeoutMs: REQUEST_TIMEOUT_MS,
  requestTimeoutMs: 1_000,
  maxBlockMs: REQUEST_TIMEOUT_MS,
}

export interface LoadContext extends SideLoadOptions, RecordedProcessOptions {
  readonly transactions: TransactionsPlan
  readonly logs: LogObserver
  readonly onAcknowledged: (key: TopicPartitionKey, offset: number) => void
}

export type PlannedRecord = ProducerRecord & { readonly partition: number }

export function randomRecord(
  { plan, transactions }: LoadContext,
  random: Random,
  { topic, id }: { readonly topic: string; readonly id: string },
): PlannedRecord {
  return {
    topic,
    partition: topic === SCRATCH ? 0 : random.below(PARTITIONS),
    key: `k${random.below(transactions.recordKeys)}`,
    value: topic === BALANCES && randomChance(random, 25) ? null : id.padEnd(plan.valuePadding),
    headers: idHeaders(id),
  }
}

/** Errors that no fault explains. */
const BUGS: readonly VltavaError['code'][] = [
  'UNKNOWN_SERVER_ERROR',
  'INVALID_ARGUMENT',
  'INVALID_REQUEST',
  'INVALID_RECORD',
  'INVALID_CONFIG',
  'LOG_TRUNCATED',
  'TOKEN_TRUNCATED',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
]

/** Tiering cannot be turned on while the store is faulty. */
function isStoreRefusal({ code, message }: VltavaError): boolean {
  return code === 'INVALID_CONFIG' && message.includes('needs a working object store')
}

/** Writes an error that faults can cause into the trace, and throws any other. */
export function tolerate({ onTrace }: SideLoadOptions, who: string, error: unknown): VltavaError {
  if (!(error instanceof VltavaError) || (BUGS.includes(error.code) && !isStoreRefusal(error))) throw error
  onTrace(`${who}: ${error.code} ${error.message}`)
  return error
}
