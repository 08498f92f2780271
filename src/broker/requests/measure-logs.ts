// Tells the controller how large this broker's logs are, and how much room its disk has for more.
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { measureLogs } from '../../formats/protocol/reassign.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

export async function handleMeasureLogs(
  { registry, directory }: { readonly registry: PartitionRegistry; readonly directory: LogDirectory },
  { partitions }: RequestOf<typeof measureLogs>,
): Promise<ResponseOf<typeof measureLogs>> {
  const sizes: (number | null)[] = []
  for (const { topicId, partition } of partitions) {
    const log = registry.find(registry.keyOf(topicId, partition))?.log
    // Retention may delete a segment meanwhile. The controller then goes by the other replicas.
    sizes.push((await log?.retentionStats.bytesFrom(log.localLogStartOffset).catch(() => null)) ?? null)
  }
  return { sizes, disk: directory.diskReport }
}
