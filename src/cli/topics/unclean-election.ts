// vltava partition elect --unclean: shows what each replica has and would lose, and elects only after a confirmation.
//
// The controller compares the logs, and returns a *plan* for each offline partition. A plan's `leader` is the replica that would be
// elected, or null if none can be. A replica's `lostRecords` is null if its loss is unknown. `isEligible` means that it is known to have
// every acknowledged record, and `lostAtStart` has its offsets below the start of the new leader's log. Observers, which are replicas that
// never join the ISR, can be elected. Standbys, which copy the whole cluster for a recovery, are only compared.
import { groupBy } from '../../base/collections.ts'
import { plural } from '../../base/display.ts'
import type { Admin } from '../../client/admin/admin.ts'
import type {
  ReplicaInElection,
  UncleanElectionPlan,
  UncleanLeaderElected,
} from '../../client/admin/elections.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { NodeId, PartitionIndex } from '../../model/ids.ts'
import { promotionAdvice } from '../../model/offline-cause.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import { askForYes } from '../terminal/confirm.ts'
import { table } from '../terminal/output.ts'
import { EXIT, printJson, printToStderr, type Terminal, UsageError, write } from '../terminal/terminal.ts'

interface UncleanElectionOptions {
  /** null: all topics. */
  readonly topic: string | null
  readonly partitions: readonly PartitionIndex[] | null
  readonly replica: NodeId | null
  readonly yes: boolean
  readonly json: boolean
}

/** The other states of a replica without a report are shown by their names. */
const STATE_TEXTS: Readonly<Partial<Record<ReplicaInElection['state'], string>>> = {
  silent: 'no response',
  unreadable: 'its log does not open',
}

/**
 * Prints the plans, and then carries them out. Without --yes, it asks for confirmation only with --all on a terminal and without --json,
 * and otherwise throws a UsageError. If --all finds nothing to elect, it needs no confirmation.
 */
export async function electUncleanly(
  admin: Admin,
  options: UncleanElectionOptions,
  terminal: Terminal,
): Promise<number> {
  const { topic, partitions, replica, yes, json } = options
  const plans = await admin.planUncleanElections({ topic, partitions, replica })
  await write(json ? terminal.stderr : terminal.stdout, formatElectionPlans(plans))
  const electable = plans.filter(({ leader }) => leader !== null).length
  // Scripts rely on this: with a topic and without --yes, the command never asks for confirmation, and always exits with 2.
  if (!yes && (electable > 0 || topic !== null)) {
    for (const { error, replicas } of plans)
      if (error !== null && replicas.length > 0) printToStderr(terminal, error.message)
    const effect =
      electable > 0
        ? `This elects ${plural(electable, 'leader')}, and records that a new leader lacks are lost for good`
        : 'No leader can be elected now. If that changes, records that a new leader lacks are lost for good'
    if (json) printJson(terminal, { topic, plans: plans.map(withErrorText), partitions: [] })
    if (topic !== null || json || !terminal.isInputTty || !terminal.isErrorTty)
      throw new UsageError(`${effect}; add --yes if you mean it. Nothing was changed.`)
    await askForYes(terminal, effect)
  }
  return printResults({ plans, results: await admin.electUncleanLeaders(plans) }, options, terminal)
}

function formatElectionPlans(plans: readonly UncleanElectionPlan[]): string {
  if (plans.every(({ replicas }) => replicas.length === 0)) return 'No selected partition is offline.\n'
  const rows = plans.flatMap((plan) =>
    copiesOf(plan).map((replica) => [
      `${plan.topic}/${plan.partition}`,
      replica.brokerId,
      replica.lastLeaderEpoch === -1 ? 'empty' : (replica.lastLeaderEpoch ?? 'unknown'),
      replica.logEndOffset ?? 'unknown',
      describeOutcome(plan, replica),
    ]),
  )
  const summary = summarize(plans.filter(({ leader }) => leader !== null)).map((line) => `${line}\n`)
  return `${table('PARTITION BROKER LAST-EPOCH LOG-END OUTCOME', rows)}${summary.length > 0 ? '\n' : ''}${summary.join('')}`
}

function copiesOf({ replicas, standbys = [] }: UncleanElectionPlan): readonly ReplicaInElection[] {
  return [...replicas, ...standbys]
}

function describeOutcome({ leader, standbys }: UncleanElectionPlan, replica: ReplicaInElection): string {
  const { brokerId, state, isObserver, isEligible, logEndOffset, damagedRecords, lostRecords } = replica
  const notes = [
    standbys?.includes(replica) === true && 'a standby',
    state !== 'reported' && (STATE_TEXTS[state] ?? state),
    isEligible && 'has every acknowledged record',
    isObserver && (brokerId === leader ? 'an observer, which becomes a voter' : 'an observer'),
    damagedRecords !== null && damagedRecords > 0 && `${plural(damagedRecords, 'record')} corrupt`,
  ].filter((note) => note !== false)
  const suffix = notes.length === 0 ? '' : ` (${notes.join('; ')})`
  if (leader === null) return `no election${suffix}`
  if (brokerId === leader) return `becomes the leader${suffix}`
  if (lostRecords === null || logEndOffset === null) return `loss unknown${suffix}`
  const ranges = [
    replica.lostAtStart,
    lostRecords > 0 ? { startOffset: logEndOffset - lostRecords, endOffset: logEndOffset } : undefined,
  ].filter((range) => range !== undefined)
  if (ranges.length === 0) return `loses nothing${suffix}`
  const count = ranges.reduce((sum, { startOffset, endOffset }) => sum + endOffset - startOffset, 0)
  const offsets = ranges
    .map(({ startOffset, endOffset }) => `${startOffset} to ${endOffset - 1}`)
    .join(' and ')
  return `loses ${plural(count, 'record')}, offsets ${offsets}${suffix}`
}

function summarizeStandbys(plans: readonly UncleanElectionPlan[]): readonly string[] {
  const outcomes = groupBy(
    plans.flatMap(({ standbys = [] }) => standbys),
    ({ brokerId }) => brokerId,
  )
  return [...outcomes].flatMap(([id, ofStandby]) => {
    const losing = ofStandby.filter(({ lostRecords }) => lostRecords !== null && lostRecords > 0).length
    const unknown = ofStandby.filter(({ lostRecords }) => lostRecords === null).length
    return [
      losing > 0 &&
        `In ${plural(losing, 'partition')}, standby ${id} has records that the new leader lacks. To have its log compared like a replica's, ${promotionAdvice(id)} without --to.`,
      unknown > 0 &&
        `In ${plural(unknown, 'partition')}, it is unknown whether standby ${id} has more than the new leader.`,
    ].filter((line) => line !== false)
  })
}

function summarize(plans: readonly UncleanElectionPlan[]): readonly string[] {
  if (plans.length === 0) return []
  const othersOf = ({ leader, replicas }: UncleanElectionPlan): readonly ReplicaInElection[] =>
    replicas.filter(({ brokerId }) => brokerId !== leader)
  const countWith = (test: (replica: ReplicaInElection) => boolean): number =>
    plans.filter((plan) => othersOf(plan).some(test)).length
  const losing = countWith(({ lostRecords }) => lostRecords !== null && lostRecords > 0)
  const unknown = countWith(({ lostRecords }) => lostRecords === null)
  const startsLater = plans.filter((plan) =>
    copiesOf(plan).some(({ lostAtStart }) => lostAtStart !== undefined),
  ).length
  const empty = plans.filter(({ leader, replicas }) =>
    replicas.some((one) => one.brokerId === leader && one.lastLeaderEpoch === -1),
  ).length
  const ofStandbys = summarizeStandbys(plans)
  const complete = plans.flatMap(othersOf).filter(({ isEligible }) => isEligible)
  const toStart = [...new Set(complete.map(({ brokerId }) => brokerId))].sort((a, b) => a - b)
  return [
    empty > 0 && `In ${plural(empty, 'partition')}, the log of the new leader is empty.`,
    losing > 0 &&
      `In ${plural(losing, 'partition')}, a running replica drops records that the new leader lacks.`,
    unknown > 0 &&
      `In ${plural(unknown, 'partition')}, the loss is unknown. A replica that returns drops what the new leader lacks.`,
    toStart.length > 0 &&
      `To lose nothing in ${plural(
        countWith(({ isEligible }) => isEligible),
        'partition',
      )}, start ${toStart.length === 1 ? 'broker' : 'brokers'} ${toStart.join(', ')} instead.`,
    startsLater > 0 &&
      `In ${plural(startsLater, 'partition')}, another copy has records before the start of the new leader's log. That copy has usually missed their deletion. If you need them, elect it with --to; a standby must be promoted first.`,
    losing + unknown + startsLater + ofStandbys.length === 0 &&
      'Where a leader is elected, no replica has a record that it lacks.',
    ...ofStandbys,
    'No live replica is known to be complete, so an unknown number of acknowledged records may be missing from all of them.',
  ].filter((line) => line !== false)
}

function printResults(
  outcome: {
    readonly plans: readonly UncleanElectionPlan[]
    readonly results: readonly UncleanLeaderElected[]
  },
  { topic, json }: UncleanElectionOptions,
  terminal: Terminal,
): number {
  const { plans, results } = outcome
  if (json)
    printJson(terminal, { topic, plans: plans.map(withErrorText), partitions: results.map(withErrorText) })
  else {
    for (const { topic: name, partition, leader, error } of results) {
      const subject = `Partition ${topic === null ? `${name}/` : ''}${partition}`
      printToStderr(terminal, `${subject}: ${error?.message ?? `broker ${leader} leads, elected uncleanly.`}`)
    }
    if (results.some(({ topic: name, error }) => name === TRANSACTIONS_TOPIC && error === null))
      printToStderr(
        terminal,
        'Open transactions may have been forgotten. Look for them with "vltava transaction list --hanging".',
      )
  }
  return results.some(({ error }) => error !== null) ? EXIT.failed : EXIT.done
}

function withErrorText<T extends { readonly error: VltavaError | null }>(
  row: T,
): Omit<T, 'error'> & { readonly error: string | null } {
  return { ...row, error: row.error?.message ?? null }
}
