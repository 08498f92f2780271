import type { VNode } from 'preact'
import { useMemo } from 'preact/hooks'
import { CONCURRENT_MOVES_DEFAULT, CONCURRENT_MOVES_MAX } from '../../src/client/admin/reassign-calls.ts'
import { ThrottleField, typedThrottle } from '../topics/throttle-controls.tsx'
import { Field, FormDialog } from '../ui/dialog.tsx'
import { byteSize, count, plural } from '../ui/format.ts'
import { type Column, Table } from '../ui/table.tsx'
import type { DrainRun } from './drain-calls.ts'
import { type DrainState, drainBlocker, type PlannedMove, plannedMoves } from './drain-review.ts'
import { totalBytes } from './replica-rows.ts'

const MOVE_COLUMNS: readonly Column<PlannedMove>[] = [
  { title: 'Partition', cell: ({ name }) => <span class="name">{name}</span> },
  { title: 'To', cell: ({ target }) => `Broker ${target}` },
  { title: 'Size', isNumber: true, cell: ({ bytes }) => byteSize(bytes) },
]

/** Shows the plan of a drain, and asks for its limits. */
export function DrainDialog(props: {
  readonly state: DrainState
  readonly onStart: (limits: Pick<DrainRun, 'movesMax' | 'bytesPerSecond'>) => void
  readonly onClose: () => void
}): VNode {
  const { state, onStart, onClose } = props
  const moves = useMemo(() => plannedMoves(state), [state])
  const blocker = drainBlocker(state)
  const losingRack = moves.filter(({ losesRack }) => losesRack).length
  const targets = [...new Set(moves.map(({ target }) => target))].toSorted((a, b) => a - b)
  return (
    <FormDialog
      title={`Drain broker ${state.broker}`}
      submit="Start the drain"
      isDangerous
      isDisabled={blocker !== null}
      onClose={onClose}
      onSubmit={async (field) =>
        onStart({ movesMax: Number(field('at-once')), bytesPerSecond: typedThrottle(field) })
      }
    >
      <p>
        This cordons the broker and moves all its replicas to other brokers. Clients keep reading and writing.
        Keep this page open until the end, or continue the drain later.
      </p>
      {blocker !== null && <p class="notice bad">{blocker}</p>}
      <ul class="plan" aria-label="Plan">
        {targets.map((target) => {
          const received = moves.filter((move) => move.target === target)
          const bytes = totalBytes(received)
          return (
            <li key={target}>
              Broker {target} receives {plural(received.length, 'replica')}
              {bytes !== null && ` (${byteSize(bytes)})`}.
            </li>
          )
        })}
        {state.plan.underWay > 0 && (
          <li>Moving already: {count(state.plan.underWay)}. If you enter a limit, it replaces theirs.</li>
        )}
      </ul>
      {losingRack > 0 && (
        <p class="notice warn">
          {plural(losingRack, 'partition')} will span fewer racks than now. To avoid that, first add a broker
          to this broker’s rack.
        </p>
      )}
      <Field label="Moves at once" hint="Each move copies a whole partition over the network.">
        <input
          name="at-once"
          type="number"
          required
          min={1}
          max={CONCURRENT_MOVES_MAX}
          defaultValue={String(CONCURRENT_MOVES_DEFAULT)}
        />
      </Field>
      <ThrottleField hint="Each broker copies no more than this for the drain. Empty sets no limit." />
      {moves.length > 0 && (
        <details class="moves">
          <summary>Show every move</summary>
          <Table
            label="Planned moves"
            prefix="plan-"
            columns={MOVE_COLUMNS}
            rows={moves}
            keyOf={({ name }) => name}
          />
        </details>
      )}
    </FormDialog>
  )
}
