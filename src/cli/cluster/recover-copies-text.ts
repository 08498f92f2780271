// Part of the output of `vltava cluster recover`. A recovery makes one node's data the cluster's data, so the command first compares that
// copy with the copies on other nodes. This file words the comparisons, which warn if another node would keep more records, and the
// objections, which are the reasons to refuse the recovery unless `--force` is given.
import { utcText } from '../../base/utc-text.ts'
import type { CopyComparison } from '../../core/metadata/recovery/compare-copies.ts'
import type { RecoveryReport } from '../../server/recovery/recover-directory.ts'
import { formatCount, plural } from '../terminal/output.ts'

type Compared = Exclude<CopyComparison, { verdict: 'unknown' | 'diverged' }>

export function copiesText({ otherCopies, sumOfLogEnds }: RecoveryReport): string {
  const own = `The ends of the logs that a recovery here keeps add up to ${formatCount(sumOfLogEnds)}.`
  const lines = otherCopies.map((copy) => {
    if (copy.verdict === 'unknown') return `${nameOf(copy)} was NOT compared: ${copy.reason}.`
    return copy.verdict === 'diverged' ? divergenceText(copy) : comparisonText(copy)
  })
  const advice = otherCopies.some(({ verdict }) => verdict === 'unknown')
    ? [
        'If a controller or a standby that was not compared still has its disk, stop it and run this preview there. The higher sum keeps more.',
      ]
    : []
  return [own, ...lines, ...advice].join('\n')
}

export function objectionsText({ objections, isForced }: RecoveryReport): string {
  return objections
    .map(({ cause, remedy, ifForced }) =>
      isForced
        ? `WARNING: --force overrides this refusal: ${cause} ${ifForced}`
        : `WARNING: --yes will be refused. ${cause} ${remedy}`,
    )
    .join('\n')
}

function comparisonText(copy: Compared): string {
  const { nodeId, verdict, offsetsOnlyThere, offsetsOnlyHere, isRecoverable, pointAtMs } = copy
  const name = `${nameOf(copy)}${pointAtMs === null ? '' : `, with its point from ${utcText(pointAtMs)},`}`
  const beyond =
    pointAtMs === null ? '' : ' Its records beyond the point were not compared; `--latest` keeps those there.'
  if (verdict === 'no-better') return `${name} has no record that this node lacks.${beyond}`
  const more = `${plural(offsetsOnlyThere, 'offset')} that this node lacks`
  if (!isRecoverable)
    return `WARNING: ${name} has ${more}. It has no metadata, so recover a voter with --keep-brokers ${nodeId} to keep them.`
  if (verdict === 'mixed')
    return (
      `WARNING: ${name} has ${more}, and lacks ${formatCount(offsetsOnlyHere)} that this node has.` +
      (copy.isStandby
        ? ''
        : ` A recovery on a voter can keep the longer logs of other brokers with --keep-brokers.`)
    )
  return `WARNING: ${name} is a BETTER copy: it has ${offsetsOnlyThere > 0 ? more : 'later metadata'}. Recover node ${nodeId} instead.${beyond}`
}

function divergenceText(copy: CopyComparison): string {
  return (
    `WARNING: ${nameOf(copy)} and this node have DIFFERENT histories, as after a start on an old snapshot or an unclean election. The standby ` +
    'has what was acknowledged before that, and the other node has what it has taken since. A recovery keeps only one of the two.'
  )
}

function nameOf({ nodeId, isStandby }: CopyComparison): string {
  return `${isStandby ? 'Standby' : 'Node'} ${nodeId}`
}
