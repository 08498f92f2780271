// The health check's findings about standbys: whether each one runs, and how old its consistent point is, which is how much a recovery on
// it would lose. No finding is worse than a warning, because no write and no election depends on a standby. No I/O.

import { compareSeverities, type Finding, severityOf } from '../../../model/problems.ts'
import type { StandbyStatus } from '../../../model/standby/standby-status.ts'
import { pointAgeText, recoveryLossText, STANDBY_STALE_MS } from '../../../model/standby/standby-text.ts'
import { diskProblems } from './assess-brokers.ts'
import { reportedProblems } from './assess-reports.ts'
import type { ObservedCluster, ObservedStandby } from './observation.ts'

const WARNING = { severity: 'warning' } as const
const command = 'standby status'

export function standbyProblems({ standbys = [] }: ObservedCluster): readonly Finding[] {
  return standbys.flatMap((standby) => {
    const { status, broker } = standby
    const ofRole = [...roleProblems(standby)].map(
      (finding): Finding => ({ ...finding, command, ...(broker && { brokerId: status.nodeId }) }),
    )
    // Ignore what a standby reports while it has no contact with the controller: that is about its link, or comes from old metadata.
    if (broker === null || status.state !== 'running') return ofRole
    const ofNode = [
      ...[...diskProblems(broker)].map((finding) => ({ ...finding, brokerId: status.nodeId })),
      ...reportedProblems({ brokers: [broker] }),
    ]
    return [...ofRole, ...ofNode.map(atMostWarning)]
  })
}

function atMostWarning(finding: Finding): Finding {
  return compareSeverities({ severity: severityOf(finding) }, WARNING) < 0
    ? { ...finding, ...WARNING }
    : finding
}

function* roleProblems({ status, broker }: ObservedStandby): Iterable<Finding> {
  const { nodeId, state, reportAgeMs } = status
  const name = `Standby ${nodeId}`
  const removal = `If it is gone for good, run "vltava standby remove ${nodeId}".`
  if (state === 'not-started') {
    const advice = `Start it with the voters and itself in controller.quorum.voters. A node from before a recovery starts on its data, with the release of this cluster. ${removal}`
    yield { code: 'standby-down', message: `${name} has not started yet`, advice }
  } else if (state === 'silent') {
    // `reportAgeMs` is null if no report of the standby is known, as after a change of controller. If such a standby responds to this
    // client all the same, the advice says nothing about what a recovery would lose.
    const loss =
      reportAgeMs === null && broker?.contact.kind === 'serving' ? '' : `${recoveryLossText(status)} `
    yield {
      code: 'standby-down',
      message: `${name} has no contact with the active controller`,
      advice: `${loss}Start it, or repair the link. Meanwhile it holds back upgrades and the removal of tombstones. ${removal}`,
    }
  } else {
    if (broker?.contact.kind === 'silent')
      yield {
        code: 'standby-down',
        message: `${name} does not respond: ${broker.contact.reason}`,
        advice: `Check that it runs, and that this machine reaches ${broker.url}. Clients need that address after a recovery.`,
      }
    yield* pointProblems(status)
  }
}

function* pointProblems({ nodeId, reportAgeMs, pointAgeMs, obstacle }: StandbyStatus): Iterable<Finding> {
  const advice =
    `${obstacle ?? 'It reports no obstacle.'} A point needs a leader for every partition, and a link and a disk that keep up ` +
    'with the writes. The first copy also obeys the reassignment throttle.'
  if (reportAgeMs === null)
    yield {
      code: 'standby-stale',
      message: `The age of the consistent point of standby ${nodeId} is unknown`,
      advice: 'Check again. If this stays, run the command with the address of the standby as --bootstrap.',
    }
  else if (pointAgeMs === null)
    yield {
      code: 'standby-no-point',
      message: `Standby ${nodeId} has no consistent point, so a recovery on it could tear transactions`,
      advice,
    }
  else if (pointAgeMs > STANDBY_STALE_MS)
    yield {
      code: 'standby-stale',
      message: `A recovery on standby ${nodeId} would lose the last ${pointAgeText(pointAgeMs)}`,
      advice,
    }
}
