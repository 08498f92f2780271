import type { ClientContext } from '../cluster/client-context.ts'
import type { ResolvedProducerOptions } from './producer-options.ts'

/** What all parts of one Producer share. */
export interface ProducerContext extends ClientContext {
  readonly options: ResolvedProducerOptions
  /** Set for the producer of a transaction, whose producer id and epoch come from the transaction coordinator. */
  readonly transactional?: TransactionalEpochs
  /** Whether a record that exceeds its topic's size limit is compressed with any codec that makes it fit. */
  readonly compressToFit?: boolean
}

/** A producer id and epoch, used for one sequence starting at 0. */
export interface ProducerIdAndEpoch {
  readonly producerId: number
  readonly producerEpoch: number
  /** How long brokers are guaranteed to retain the producer's state after it has sent a batch. */
  readonly validForMs: number
  readonly isTransactional?: boolean
}

/** Makes a producer transactional. Only the coordinator raises its epoch, which all partitions of one transaction share. */
export interface TransactionalEpochs {
  readonly transactionalId: string
  /** The same object throughout a transaction. Returns null until the coordinator has assigned it, and then calls back. */
  currentEpoch(onAssigned: () => void): ProducerIdAndEpoch | null
}
