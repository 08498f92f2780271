// Cordon, uncordon and drain.
import type { VNode } from 'preact'
import { useCallback, useMemo, useState } from 'preact/hooks'
import { movesOff } from '../../src/client/admin/reassign-calls.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useFreshness } from '../app/freshness.tsx'
import { usePermissions } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import type { Broker } from '../overview/brokers.tsx'
import { Reassignments } from '../topics/reassignments.tsx'
import { FormDialog } from '../ui/dialog.tsx'
import { count, plural } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import { ErrorNotice } from '../ui/states.tsx'
import { previewDrain } from './drain-calls.ts'
import { DrainDialog } from './drain-dialog.tsx'
import { type DrainState, drainBlocker, replicasLeft } from './drain-review.ts'
import type { ReplicaRow } from './replica-rows.ts'
import { type Drain, useDrain } from './use-drain.ts'

interface MaintenanceProps {
  readonly broker: Broker
  readonly brokers: readonly Broker[]
  /** null until they have loaded. */
  readonly replicas: readonly ReplicaRow[] | null
  readonly intervalMs: number
  readonly onChanged: () => void
}

export function Maintenance(props: MaintenanceProps): VNode {
  const { broker, onChanged } = props
  const mayAlter = usePermissions().cluster.includes('alter')
  const { isStale } = useFreshness()
  const [dialog, setDialog] = useState<'cordon' | 'drain' | null>(null)
  const { state, blocker, refresh } = useDrainState(props)
  const drain = useDrain(broker.brokerId, () => {
    refresh()
    onChanged()
  })
  const left = state === null ? 0 : replicasLeft(state.plan)
  const close = (): void => setDialog(null)
  const actions = drain.progress ? (
    <button key="pause" type="button" onClick={drain.pause}>
      Pause
    </button>
  ) : (
    <>
      <button type="button" disabled={isStale} onClick={() => setDialog('cordon')}>
        {broker.cordoned ? 'Uncordon' : 'Cordon'}
      </button>
      <button
        type="button"
        class="danger"
        disabled={left === 0 || blocker !== null}
        aria-describedby="drain-status"
        onClick={() => {
          refresh()
          setDialog('drain')
        }}
      >
        {broker.cordoned && state?.plan.underWay ? 'Continue the drain' : 'Drain'}
      </button>
    </>
  )
  return (
    <Card title="Maintenance" actions={mayAlter && actions}>
      {drain.progress && <Progress {...drain.progress} />}
      <p id="drain-status" role="status" class="muted">
        {blocker === null ? statusText(broker, state, drain) : `A drain cannot finish now. ${blocker}`}
      </p>
      <ErrorNotice error={drain.error}>The drain has stopped.</ErrorNotice>
      <Reassignments shows={(move) => movesOff(broker.brokerId, move)} />
      {dialog === 'cordon' && <CordonDialog {...props} onClose={close} />}
      {dialog === 'drain' && state !== null && (
        <DrainDialog state={state} onStart={(limits) => drain.start(left, limits)} onClose={close} />
      )}
    </Card>
  )
}

function useDrainState({ broker: { brokerId }, brokers, replicas, intervalMs }: MaintenanceProps): {
  readonly state: DrainState | null
  readonly blocker: string | null
  readonly refresh: () => void
} {
  const { admin } = useClient()
  const { isStale } = useFreshness()
  // A large cluster is polled rarely, but its plan is void as soon as the possible targets change.
  const targets = brokers.map((one) => one.brokerId !== brokerId && !one.fenced && !one.cordoned).join()
  const load = useCallback(
    async () => (isStale ? null : await previewDrain(admin, brokerId)),
    [admin, brokerId, isStale, targets],
  )
  const { value: plan, error, refresh } = usePoll(load, intervalMs)
  const state = useMemo(
    () => plan && replicas && { broker: brokerId, plan, replicas, brokers },
    [brokerId, plan, replicas, brokers],
  )
  const blocker = useMemo(() => state && drainBlocker(state), [state])
  if (isStale) return { state, refresh, blocker: 'No controller is active.' }
  return { state, refresh, blocker: error instanceof Error ? error.message : blocker }
}

function statusText(
  { brokerId, cordoned, fenced, isController }: Broker,
  state: DrainState | null,
  drain: Drain,
): string {
  if (drain.progress)
    return 'Keep this page open. If you leave it, the moves in progress finish and no more start.'
  if (state === null) return 'Checking whether the broker can be drained…'
  const { moves, underWay } = state.plan
  const isEmpty = replicasLeft(state.plan) === 0
  const removal = `${isController ? 'remove it from the quorum, ' : ''}${fenced ? '' : 'stop it, '}`
  const decommission = `To decommission it, ${removal}${removal && 'and then '}run “vltava broker unregister ${brokerId}”.`
  if (isEmpty && fenced) return `The broker hosts no replicas. ${decommission}`
  if (!cordoned)
    return isEmpty
      ? 'The broker hosts no replicas, so there is nothing to drain. Cordon it to keep it empty.'
      : 'A cordoned broker gets no new replicas. A drain also moves its current replicas to other brokers.'
  if (isEmpty)
    return `The broker is drained: it hosts no replicas and gets no new ones. ${decommission} To keep it, uncordon it.`
  return underWay > 0
    ? `A drain has begun, but this page does not run it. Replicas moving now: ${count(underWay)}. Not started: ${count(moves.length)}.`
    : `The broker is cordoned and still hosts ${plural(moves.length, 'replica')}. A drain moves them, and continues one that was interrupted.`
}

function Progress({ total, left }: NonNullable<Drain['progress']>): VNode {
  return (
    <label class="meter">
      <span>
        Moved {count(total - left)} of {plural(total, 'replica')}
      </span>
      <progress max={total} value={total - left} />
    </label>
  )
}

function CordonDialog(props: MaintenanceProps & { readonly onClose: () => void }): VNode {
  const { admin } = useClient()
  // Fixed when the dialog opens, so that a change by someone else cannot reverse what the user confirms.
  const [{ brokerId: broker, cordoned }] = useState(props.broker)
  const verb = cordoned ? 'Uncordon' : 'Cordon'
  const others = props.brokers.filter((one) => one.brokerId !== broker && !one.cordoned).length
  return (
    <FormDialog
      title={`${verb} broker ${broker}`}
      submit={`${verb} the broker`}
      onClose={props.onClose}
      onSubmit={() =>
        admin.brokers[cordoned ? 'uncordon' : 'cordon']({ broker, ...SHORT_TIMEOUT }).then(props.onChanged)
      }
    >
      <p>
        {cordoned
          ? 'The broker may get new replicas again. Replicas that a drain has moved do not come back.'
          : `The broker keeps its replicas and its leaderships, but gets no new replicas. That leaves ${plural(others, 'broker')} for the replicas of new partitions.`}
      </p>
    </FormDialog>
  )
}
