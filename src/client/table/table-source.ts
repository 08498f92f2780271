// What a table needs of the full client, or of the reader.

import type { Offset, PartitionIndex } from '../../model/ids.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import type { TopicWarnings } from '../cluster/topic-warnings.ts'
import type { SharedAbortListeners } from '../common/abort.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { ConsumerProblem } from '../consumer/basic-consumer-options.ts'
import type { Consumer } from '../consumer/consumer.ts'
import type { ConsumerBatch } from '../consumer/consumer-batch.ts'
import type { OwnTransactions, PartitionEnd } from '../reads/transaction-wait.ts'

export interface TopicBounds {
  readonly topic: TopicView
  readonly partitions: ReadonlyMap<PartitionIndex, PartitionEnd & { readonly logStartOffset: Offset }>
}

export type TableBatch = Pick<ConsumerBatch, 'partition' | 'nextOffset' | 'leaderEpoch' | 'cursor'>

export interface TableConsumer extends Pick<Consumer, 'positions' | 'close'> {
  batches(): AsyncIterable<TableBatch>
}

export interface Decoded {
  readonly key: unknown
  readonly value: unknown
}

export interface TableSource {
  readonly topic: string
  readonly environment: ClientEnvironment
  readonly warnings: TopicWarnings
  readonly abortListeners: SharedAbortListeners
  /** Absent for a client without transactions. */
  readonly ownTransactions?: OwnTransactions
  encodeKey(key: unknown): string | Uint8Array | PromiseLike<string | Uint8Array>
  decode(record: ConsumerRecord): Decoded | PromiseLike<Decoded>
  /** Requests fresh metadata, and the bounds of the chosen partitions from their leaders. */
  lookUp(choose: (topic: TopicView) => readonly PartitionIndex[]): Promise<TopicBounds>
  createConsumer(options: {
    readonly topic: string
    readonly from: 'beginning'
    readonly keys: readonly Uint8Array[] | undefined
    readonly maxWaitMs: number
    readonly onProblem: ((problem: ConsumerProblem) => void) | null
  }): TableConsumer
}
