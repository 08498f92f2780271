// Reads a topic to its current end, for the searches that no broker can do.
import type { Consumer } from '../../consumer/consumer.ts'
import type { ConsumerOptions } from '../../consumer/consumer-options.ts'
import type { DeadLetterHost } from '../../dead-letters/letter-scan.ts'
import { bytes, type Codec } from '../codecs/codec.ts'
import { RecordStream } from '../common/record-stream.ts'

export interface JobSearch {
  readonly client: DeadLetterHost & { readonly createConsumer: (options: ConsumerOptions) => Consumer }
  readonly queue: string
  readonly signal: AbortSignal
}

export function scanTopic({ client, signal }: JobSearch, topic: string, from: Date): RecordStream<unknown> {
  const codec = bytes() as Codec<unknown>
  return new RecordStream(
    { topic, key: codec, value: codec, tombstones: true },
    { from, follow: false, signal, consumer: { autoOffsetReset: 'earliest' } },
    client.createConsumer,
  )
}
