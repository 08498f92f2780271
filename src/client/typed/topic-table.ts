// Gives `topic.table()` what a table needs to load a topic: its codecs, a consumer, and a lookup of its end offsets. This is the version
// for the full client; the browser's reader has a smaller one.
import { Call } from '../cluster/call.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { fetchOffsets } from '../cluster/partition-offsets.ts'
import { resolveOptions } from '../common/options.ts'
import { ownTransactions } from '../reads/open-transactions.ts'
import { type ReadFrom, readFromOption } from '../reads/replica-choice.ts'
import type { TableOptions } from '../table/table-options.ts'
import type { TableSource } from '../table/table-source.ts'
import { tableCodecs } from './codecs/record-decoder.ts'
import type { TopicFormat } from './codecs/topic-codecs.ts'
import type { TopicClient } from './common/topic-client.ts'

/** The options of `topic.table()`. All are optional. */
export interface TopicTableOptions<Key = string> extends TableOptions<Key> {
  /** The replica or standby to load and follow. The table still opens only once it has what the leaders had. Default `'leader'`. */
  readonly readFrom?: ReadFrom | undefined
}

export function clientTableSource(
  format: TopicFormat,
  { context, createConsumer }: TopicClient,
  given: ReadFrom | undefined,
): TableSource {
  const { readFrom } = resolveOptions({ readFrom: readFromOption() }, { readFrom: given }, 'table')
  const { environment, abortListeners } = context
  const lookUp: TableSource['lookUp'] = async (choose) => {
    let topic: TopicView | undefined
    const partitions = await fetchOffsets(new Call(context), format.topic, {
      isolation: 'read_uncommitted',
      queriesFor: (found) => {
        topic = found
        context.metadata.refreshIfPartitionsAdded(found)
        return new Map(choose(found).map((partition) => [partition, { type: 'latest' }]))
      },
    })
    return { topic: topic!, partitions }
  }
  return {
    ...tableCodecs(format),
    environment,
    abortListeners,
    warnings: context.warnings,
    createConsumer: (options) => createConsumer({ ...options, readFrom }),
    lookUp,
    ownTransactions: ownTransactions(context),
  }
}
