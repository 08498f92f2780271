// What `vltava cluster recover` adds to its output when the recovered node is a standby. Such a recovery cuts every log back to the
// standby's point, unless `--latest` is given. The texts say what that discards, and how to move back to the old nodes later.
import { utcText } from '../../base/utc-text.ts'
import type { NodeId } from '../../model/ids.ts'
import type { StandbyRecovery } from '../../server/recovery/recover-directory.ts'
import { plural, table } from '../terminal/output.ts'

/** The table of discarded offsets shows at most this many partitions. `--json` lists all of them. */
const ROWS_MAX = 50

export function standbyPlanText({ pointAtMs, losses, droppedTopics }: StandbyRecovery): string {
  if (pointAtMs === null)
    return 'WARNING: --latest ignores the consistent point. A transaction may be incomplete or hang, and groups and queues may skip records.'
  const ahead = losses.filter(({ unusedObjectsEnd }) => unusedObjectsEnd !== null)
  return [
    `The consistent point is from ${utcText(pointAtMs)}. Whatever was acknowledged before then is kept, and each transaction is whole or absent.`,
    'Erasures and deletions of records after the point are UNDONE, so repeat them after the recovery.',
    discardedText(losses),
    ...ahead.map(
      ({ topic, partition, unusedObjectsEnd }) =>
        `The objects of ${topic}/${partition} reach beyond the point, to offset ${unusedObjectsEnd}. The later ones stay in the store, unused.`,
    ),
    ...(droppedTopics.length === 0
      ? []
      : [
          `These topics were restored after the point, and are left out; restore them again: ${droppedTopics.join(', ')}.`,
        ]),
  ].join('\n')
}

/** The steps that lead from the recovered standby `nodeId` back to the cluster's former nodes. */
export function wayBackSteps(
  nodeId: NodeId,
  { formerNodes, formerVoters, otherStandbys }: StandbyRecovery,
): string[] {
  const brokers = formerNodes.filter((id) => !formerVoters.includes(id))
  const grow = `Start the old brokers without a vote (${brokers.join(', ')}) on empty data directories, and run \`vltava cluster balance\`.`
  const others = `Start the other standbys (${otherStandbys.join(', ')}) again on their data, with this release. They rejoin by themselves.`
  return [
    ...(otherStandbys.length === 0 ? [] : [others]),
    `Every record has one copy now. When the old nodes can return, run \`vltava standby add ${formerVoters.join(' ')}\`, and start them on their data, with this release. They rejoin as standbys, for which each needs the roles broker and controller. A node that has lost its disk, or whose disk is older than this standby, needs node ${nodeId} in its --peers.`,
    'Wait until `vltava standby status` shows a point for each of them.',
    `Go back with \`vltava cluster move-to ${formerVoters.join(',')}\`.`,
    ...(brokers.length === 0 ? [] : [grow]),
  ]
}

function discardedText(losses: StandbyRecovery['losses']): string {
  const rows = losses
    .filter(({ discardedOffsets }) => discardedOffsets > 0)
    .sort((a, b) => b.discardedOffsets - a.discardedOffsets)
  if (rows.length === 0) return 'This node has no records beyond the point.'
  const total = rows.reduce((sum, { discardedOffsets }) => sum + discardedOffsets, 0)
  const shown = rows.slice(0, ROWS_MAX).map((row) => [row.topic, row.partition, row.discardedOffsets])
  return [
    `This node has ${plural(total, 'offset')} beyond the point, which are DISCARDED. To keep a copy, copy the directory first.`,
    table('TOPIC PARTITION DISCARDED', shown).trimEnd(),
    ...(rows.length > ROWS_MAX ? [`... and ${plural(rows.length - ROWS_MAX, 'more partition')}`] : []),
  ].join('\n')
}
