// What vltava cluster recover adds to its output on a standby.
import { utcText } from '../../base/utc-text.ts'
import type { NodeId } from '../../model/ids.ts'
import type { StandbyRecovery } from '../../server/recovery/recover-directory.ts'
import { plural, table } from '../terminal/output.ts'

/** `--json` lists all. */
const ROWS_MAX = 50

export function standbyPlanText({ pointAtMs, losses, droppedTopics, runningNodes }: StandbyRecovery): string {
  const running =
    runningNodes.length === 0
      ? []
      : [`WARNING: these nodes still respond, so --yes will be refused: ${runningNodes.join(', ')}.`]
  if (pointAtMs === null)
    return [
      'WARNING: --latest ignores the consistent point. A transaction may be incomplete or hang, and groups and queues may skip records.',
      ...running,
    ].join('\n')
  const ahead = losses.filter(({ unusedObjectsEnd }) => unusedObjectsEnd !== null)
  return [
    `The consistent point is from ${utcText(pointAtMs)}. Whatever was acknowledged before then is kept, and each transaction is whole or absent.`,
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
    ...running,
  ].join('\n')
}

export function returningNodesSteps(
  nodeId: NodeId,
  { formerNodes, otherStandbys }: StandbyRecovery,
): string[] {
  const others =
    otherStandbys.length === 0 ? '' : ` The other standbys (${otherStandbys.join(', ')}) keep their role.`
  return [
    `Before an old node (${formerNodes.join(', ')}) returns, make it a standby with \`vltava standby add ID\`, and add node ${nodeId} to its --peers.${others}`,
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
