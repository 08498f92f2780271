// Reports the damage that the scrubber, a read or the startup has found in this broker's logs. No I/O.
import { messageWithCauses } from '../../base/error-causes.ts'
import { operand, shellQuote } from '../../base/printable.ts'
import { type NodeId, partitionKey } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { LogScrub } from '../../storage/upkeep/log-scrub.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

export function* logProblems(
  nodeId: NodeId,
  registry: PartitionRegistry,
  scrub: LogScrub,
): Iterable<NodeFinding> {
  const { topics } = registry.appliedImage
  for (const { topicId, partition } of registry.damagedLogs) {
    const topic = topics.get(topicId)
    const replicas = topic?.partitions[partition]?.replicas
    if (topic === undefined || replicas === undefined) continue
    const [range] = registry.find(partitionKey(topicId, partition))?.log.health.corruptRanges ?? []
    const damage =
      range === undefined
        ? 'lacks records between the object store and its disk'
        : `has corrupt records at offsets ${range.offset} to ${range.endOffset - 1}`
    const finding = {
      code: 'logs-damaged',
      message: `The replica of ${topic.name}/${partition} on broker ${nodeId} ${damage}`,
      command: `topic describe ${operand(shellQuote(topic.name))}`,
      topics: [topic.name],
    } as const
    // Another replica may have the only intact copy. Without one, stopping a node makes nothing worse.
    yield replicas.length > 1
      ? {
          ...finding,
          advice:
            'The broker copies them from another replica by itself, so start the brokers that are down, and keep their disks. If all replicas run and this stays, none has the records: restore them from a backup under a new topic name.',
        }
      : {
          ...finding,
          severity: 'warning',
          advice:
            'There is no other replica. Keep the log, because its other records are intact. Unless the broker repairs it from the object store, restore the records from a backup under a new topic name.',
        }
  }
  for (const [{ topicId, partition }, error] of scrub.unreadableLogs) {
    const topic = topics.get(topicId)?.name
    if (topic === undefined) continue
    yield {
      code: 'logs-unreadable',
      message: `Broker ${nodeId} cannot read its log of ${topic}/${partition}: ${messageWithCauses(error)}`,
      advice: 'Check its disk. If that is failing, move its replicas to other brokers before you replace it.',
      topics: [topic],
    }
  }
}
