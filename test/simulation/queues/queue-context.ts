// What the clients of a run with queues share.
import type { TopicPartitionKey } from '../../../src/core/history-checker/history.ts'
import type { SideLoadOptions } from '../run/side-load.ts'
import type { QueuesPlan } from '../run/simulation-plan.ts'
import type { DeliveryLedger } from './delivery-ledger.ts'
import type { JobLedger } from './job-ledger.ts'
import type { TimerLedger } from './timer-ledger.ts'

export interface QueueLoadOptions extends SideLoadOptions {
  readonly queues: QueuesPlan
  readonly nowMs: () => number
  readonly onAcknowledged: (key: TopicPartitionKey, offset: number) => void
}

export interface QueueContext extends QueueLoadOptions {
  readonly jobs: JobLedger
  readonly deliveries: DeliveryLedger
  readonly timers: TimerLedger
}
