// Feeds a table from the full client.
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { fetchOffsets } from '../cluster/partition-offsets.ts'
import type { TableSource } from '../table/table-source.ts'
import { tableCodecs } from './table-codecs.ts'
import type { TopicFormat } from './topic-codecs.ts'

export function clientTableSource(
  format: TopicFormat,
  { context, createConsumer }: { readonly context: ClientContext } & Pick<TableSource, 'createConsumer'>,
): TableSource {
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
    createConsumer,
    lookUp,
  }
}
