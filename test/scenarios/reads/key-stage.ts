import type { TopicCounters } from '../../../src/broker/common/broker-counters.ts'
import type { FilteredReads } from '../../../src/broker/fetch/filtered-reads.ts'
import type { Client } from '../../../src/client/client.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { RecordsOptions } from '../../../src/client/typed/common/record-stream.ts'
import type { Topic } from '../../../src/client/typed/topic.ts'
import { failureOf, type Stage, topic } from './stage.ts'

export const typed = (client: Client): Topic<string> => client.topic(topic, { value: text() })

export interface Following {
  readonly values: readonly string[]
  /** As `failureOf`. */
  readonly end: Promise<string>
  close(): Promise<void>
}

export function follow(client: Client, options: RecordsOptions<string>): Following {
  const stream = typed(client).records(options)
  const values: string[] = []
  const run = async (): Promise<void> => {
    for await (const { value } of stream) values.push(value.trimEnd())
  }
  return { values, end: failureOf(run()), close: () => stream.close() }
}

export async function history(client: Client, options: RecordsOptions<string>): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of typed(client).records({ ...options, follow: false }))
    values.push(value.trimEnd())
  return values
}

/** A copy of the first leader's counters for the topic, which must be the only one. */
export function countersOf({ virtual, leader }: Stage): TopicCounters {
  const [counters] = virtual.cluster.node(leader).server!.broker!.counters.topics.values()
  return structuredClone(counters!)
}

export function filteredReadsOf({ virtual, leader }: Stage): FilteredReads {
  return virtual.cluster.node(leader).server!.broker!.fetch.filteredReads
}
