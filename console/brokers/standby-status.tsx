// What a recovery on each standby would lose.
import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { NodeId, StandbyDescription } from '../../src/client/browser.ts'
import { recoveryLossText, STANDBY_STALE_MS } from '../../src/model/standby/standby-status.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { Badge, Card } from '../ui/page.tsx'
import { ErrorNotice } from '../ui/states.tsx'

/** Needs `describe` on the cluster. Without `only`, it also shows the standbys that have not registered as brokers yet. */
export function StandbyCard({ only }: { readonly only?: NodeId }): VNode | null {
  const { admin } = useClient()
  const { value, error } = usePoll(useCallback(() => admin.standbys.list(SHORT_TIMEOUT), [admin]))
  const standbys = (value ?? []).filter(({ nodeId }) => only === undefined || nodeId === only)
  if (standbys.length === 0 && only === undefined) return null
  return (
    <Card title={only === undefined ? 'Standbys' : 'Standby'}>
      {/* The last result would show an age that has stopped growing. */}
      {error === null && standbys.map((standby) => <Status key={standby.nodeId} {...standby} />)}
      <ErrorNotice error={error}>What a recovery would lose is unknown.</ErrorNotice>
      {only !== undefined && (
        <small>
          A standby copies every partition, but is no replica: it never leads, votes or delays a write. To
          change its role, run “vltava standby promote {only}”, or stop it and run “vltava standby remove{' '}
          {only}”.
        </small>
      )}
    </Card>
  )
}

function Status(standby: StandbyDescription): VNode {
  const problem = problemText(standby)
  return (
    <p>
      <Badge tone={problem === null ? 'good' : 'warn'}>{problem ?? 'current'}</Badge>{' '}
      {recoveryLossText(standby)}
      {standby.obstacle !== null && ` The next point is held up: ${printableLine(standby.obstacle)}`}
    </p>
  )
}

function problemText({ state, reportAgeMs, pointAgeMs }: StandbyDescription): string | null {
  if (state !== 'running') return state === 'silent' ? 'no contact' : 'not started'
  if (pointAgeMs === null) return reportAgeMs === null ? 'unknown' : 'no point'
  return pointAgeMs > STANDBY_STALE_MS ? 'stale' : null
}
