// A finding for `vltava cluster health`: a group whose committed offset is beyond the end of the partition, so that it would skip records.
import { operand, shellQuote } from '../../base/printable.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { selectWithinPartitionLimit } from '../metrics/group-survey.ts'

/** Returns at most one finding for each group. If there are too many groups to measure, the client's own check of groups reports that. */
export async function measureOffsetProblems({
  groups,
  lagMeter,
}: BrokerNode): Promise<readonly NodeFinding[]> {
  const { chosen } = selectWithinPartitionLimit(groups.groupViews(), (view) => view.positions.length)
  const positions = chosen.flatMap((view) => view.positions.map((one) => ({ ...one, groupId: view.groupId })))
  if (positions.length === 0) return []
  const lags = await lagMeter.measure({ relay: true, positions, skipsAges: true })
  const findings = new Map<string, NodeFinding>()
  for (const [i, { groupId, topic, partition, offset }] of positions.entries()) {
    const lag = lags[i]
    if (!lag || offset <= lag.highWatermark || findings.has(groupId)) continue
    const { highWatermark, divergenceOffset } = lag
    const cause =
      divergenceOffset === undefined
        ? 'It would skip the records up to that offset.'
        : `The log has lost records, and the new ones begin at offset ${divergenceOffset}.`
    findings.set(groupId, {
      code: 'offset-beyond-end',
      message: `Group ${JSON.stringify(groupId)} has committed offset ${offset} in ${topic}/${partition}, which ends at ${highWatermark}`,
      advice: `${cause} Stop its consumers, and reset it.`,
      // Without an epoch nobody knows which records the group has seen, and only the beginning skips none.
      command: `group reset --topic ${topic}/${partition} --to ${divergenceOffset ?? 'beginning'} ${operand(shellQuote(groupId))}`,
      groups: [groupId],
      topics: [topic],
      subject: { group: groupId, partition },
    })
  }
  return [...findings.values()]
}

export const UNMEASURED_OFFSETS: NodeFinding = {
  code: 'groups-unchecked',
  message:
    'Some committed offsets were not checked, because the leader of their partition did not respond in time',
  advice: 'Check again when all partitions have a leader, with a longer timeout if the brokers are busy.',
}
