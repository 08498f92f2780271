// Rare branches that a set of runs must have reached, or it has tested nothing there (SIM-25). Marks are the names of
// faults that took effect, of events that nodes logged, of outcomes that clients saw, and of what became of messages.

import { FAULT_NAMES } from '../../src/testing/cluster/faults.ts'
import { GRAY_FAULT_NAMES } from './gray/gray-plan.ts'
import type { RunReport } from './messages.ts'
import { STORE_FAULTS } from './run/simulation-plan.ts'
import { LOAD_KINDS, type LoadKind, loadKindOf } from './seed-ranges.ts'
import { FEATURE_NAMES } from './slow/slow-plan.ts'

const RAREST_SHOWN = 5

export const REQUIRED_MARKS: readonly string[] = [
  'log log-retention',
  'log retention-clock-doubted',
  'log retention-clock-believed',
  'log log-compacted',
  'records deleted',
  ...FAULT_NAMES.map((name) => `fault ${name}`),
  'disk failed-sync',
  'disk short-write',
  'disk disk-full',
  'log broker-fenced',
  'log broker-registered',
  'log broker-unfenced',
  'log cluster-joined',
  'log controlled-shutdown',
  'log controller-active',
  'log controller-standby',
  'log heartbeat-failed',
  'log journal-replayed',
  'log journal-checkpoint-failed',
  'log log-truncated',
  'log metadata-snapshot-installed',
  'log metadata-snapshot-loaded',
  'log metadata-snapshot-made',
  'log not-a-voter',
  'log vote-changed',
  'log partition-deleted',
  'log registration-failed',
  'network channelsBroken',
  'network dialsRefused',
  'network dialsTimedOut',
  'network halfOpenResets',
  'network messagesLost',
  'node-ended-itself',
  'poll fail',
  'poll ok',
  'send fail',
  'send info',
  'send ok',
  'topic gone',
  'topic there',
  'controller moved',
  'voter added',
  'voter removed',
  'replicas moved',
  'move cancelled',
  'partitions spread over racks',
  'placed in a rack or on a host that is down',
  'broker cordoned',
  'broker drained',
  'placed past a cordoned broker',
  'log broker-unregistered',
  'broker setting changed',
  'partitions added',
  'read from a follower',
  'pushed to a follower',
  'pushed to a consumer',
  'OFFSET_NOT_AVAILABLE redirected',
  'session read',
  'session REPLICA_BEHIND',
  'session TOKEN_TRUNCATED',
  'an answer waited',
  'worker dies',
  'worker freezes',
  'worker lost partitions',
  'handler throws',
  'handler seeks back',
  'handler seeks forward',
  'log groups-loaded',
  'intruder TOPIC_AUTHORIZATION_FAILED',
  'intruder CLUSTER_AUTHORIZATION_FAILED',
  'log client-throttled',
]

const TRANSACTION_MARKS: readonly string[] = [
  'transaction committed',
  'transaction aborted',
  'transaction abandoned',
  'transaction aborted by an operator',
  'transaction PRODUCER_FENCED',
  'commit of a dead producer was aborted',
  'committed record read by token',
  'exactly-once worker dies',
  'exactly-once worker freezes',
  'exactly-once worker gave up partitions',
  'exactly-once worker lost partitions',
  'input processed again',
  'failed attempt: retry',
  'failed attempt: dead-letter',
  'TX-06 commit marker repeated',
  'TX-07 completed by another coordinator',
  'TX-07 completed by a re-elected coordinator',
  'TX-13 unknown outcome was committed',
  'TX-13 unknown outcome was aborted',
  'TX-18 aborted records compacted after a restart',
  'TX-18 compacted with a transaction open',
  'TX-20 marker compacted away',
  'TX-22 marker truncated',
]

const QUEUE_MARKS: readonly string[] = [
  'job accepted',
  'pushed to a worker',
  'job dead-lettered',
  'job removed',
  'finished job expired',
  'aborted job',
  'dead letter repeated',
  'accept refused',
  'accept unknown',
  'reject confirmed',
  'release confirmed',
  'renew confirmed',
  'return confirmed',
  'Q-01 delivered again after an unconfirmed accept',
  'delivered again after a release',
  'delivered again after a lost connection',
  'delivered again after an expired lock',
  'delivered again by another leader',
  'backoff ended under another leader',
  'key continued under another leader',
  'concurrency limit reached',
  'rate limit reached',
  'less urgent job finished',
  'long job finished',
  'queue worker dies',
  'queue worker freezes',
  'handler blocks its process',
  'job id used again',
  ...['delayed', 'waiting', 'active', 'backoff'].map((state) => `${state} job cancelled`),
  'handler was aborted',
  'cancellation overtakes its delivery',
  'cancelled job aborted with JOB_CANCELLED',
  'timer acknowledged: published',
  'timer aborted: not published',
  'timer not acknowledged: published',
  'timer not acknowledged: not published',
  'timer withdrawn in time: not published',
  'timer withdrawn late: published',
  'timer cancelled: acknowledged',
  'timer replaced: acknowledged',
  'kill at accept',
  'isolate at accept',
  'kill at publication',
  'isolate at publication',
  'Q-26 publication aborted',
  'JOB-06 schedule ran again',
  'log log-compacted',
  'fault clock',
]

const TIERING_MARKS: readonly string[] = [
  ...STORE_FAULTS.map((name) => `store fault ${name}`),
  'history read',
  'history found by time',
  'remote start moved',
  'transaction across the remote end',
  'log local-retention',
  'log remote-upload-failed',
  'log remote-read-failed',
  'log log-started-from-store',
  'follower from the store became leader',
  'expired object collected',
  'uncommitted object collected',
  'tiered records deleted',
  'tiered topic deleted',
  'tiering off',
  'tiering on',
  'tiering paused',
  'backup complete',
  'backup deleted',
  'backup reused an earlier one',
  'transaction open at a cut',
  'log backup-cut-repeated',
  'fault during a restore',
  'restored with a store',
  'restored without a store',
]

const OPERATIONS_MARKS: readonly string[] = [
  'fault during an operation',
  'grown from one node',
  'grown beyond three nodes',
  'shrunk',
  'shrunk below three nodes',
  'disks replaced after the probe',
  'disks replaced after cluster health',
  'node destroyed',
  'destroyed node decommissioned',
  'journals damaged',
  'disk rolled back',
  'rolled-back disk started first',
  'in-sync replicas lost',
  'majority lost',
  'old nodes returned',
  'positions after an unclean election',
  'objects lost with a local copy',
  'objects lost without a local copy',
  'remedy topic alter',
  'remedy partition elect',
  'remedy topic delete-records',
]

const KEY_MARKS: readonly string[] = [
  ...['none', 'absent', 'version', 'value', 'end-offset'].map((kind) => `item stored with condition ${kind}`),
  'item stored without an index',
  'repeated id got the first receipt',
  'id stored again after its removal',
  'definite conflict',
  'definite append error',
  'indefinite append error',
  'get from a replica with a token',
  'linearizable get',
  'declined update',
  'key followed',
  'run files merged',
  'erasure complete, and no file has its values',
  'run file rebuilt after compaction',
  'table refreshed with a token',
  'KEY-03 receipt after a failover and a later write',
  'KEY-08 condition held after a transaction committed',
  'KEY-08 condition held after a transaction aborted',
  'KEY-08 other key updated during a transaction',
  'KEY-09 key absent after a tombstone',
  'KEY-09 key absent after the log start moved',
  'KEY-09 compacted replica read',
  'KEY-09 replica read after the log start moved',
  'records deleted',
  'log log-retention',
  'log log-truncated',
  'replicas moved',
  ...['power-loss', 'full-disk', 'slow-disk', 'wipe'].map((name) => `fault ${name}`),
]

const STANDBY_MARKS: readonly string[] = [
  'standby added under load',
  'link to a standby stalled',
  ...['kill', 'power-loss', 'full-disk'].map((name) => `standby fault ${name}`),
  'fault bit-flip',
  'log standby-point-removed',
  'log log-compacted',
  'log log-retention',
  'new point under load',
  'standby recovered',
  'standby without a point',
  'recovery interrupted',
  'committed records lost',
  'transaction open at the point',
  'partition newer than the point',
  'leader had deleted beyond the point',
  'objects beyond the point',
  'lost nodes returned as standbys',
  'standby promoted',
  'deletion undone by the recovery',
  'log standby-point-log-copied',
  'log log-tail-saved',
  'old node rejoined by itself',
  'move interrupted',
  'moved back',
  'second failover',
]

/** Too rare for CI to wait for. */
const SWEEP_ONLY_MARKS: readonly string[] = ['log backup-cut-repeated']

/** For each kind of load: the marks, and the number of seeds from which on a sweep must reach them all. */
export const COVERAGE: Readonly<
  Record<LoadKind, { readonly runs: number; readonly marks: readonly string[] }>
> = {
  plain: { runs: 150, marks: REQUIRED_MARKS },
  transactions: { runs: 50, marks: TRANSACTION_MARKS },
  queues: { runs: 250, marks: QUEUE_MARKS },
  tiering: { runs: 300, marks: TIERING_MARKS },
  operations: { runs: 200, marks: OPERATIONS_MARKS },
  slow: { runs: 100, marks: FEATURE_NAMES.map((name) => `slow ${name}`) },
  keys: { runs: 200, marks: KEY_MARKS },
  standby: { runs: 200, marks: STANDBY_MARKS },
  gray: {
    runs: 200,
    marks: [...GRAY_FAULT_NAMES.map((name) => `gray ${name}`), 'log node-sidelined', 'log node-returned'],
  },
}

export function missingMarks(
  marks: ReadonlyMap<string, number>,
  required = REQUIRED_MARKS,
): readonly string[] {
  return required.filter((name) => !marks.has(name))
}

/** The marks that the seeds of each kind of load have reached. */
export class Coverage {
  readonly #reached = new Map(
    LOAD_KINDS.map((kind) => [kind, { seeds: 0, marks: new Map<string, number>() }]),
  )

  /** Call it once for each seed. */
  add({ seed, marks }: Pick<RunReport, 'seed' | 'marks'>): void {
    const reached = this.#reached.get(loadKindOf(seed))!
    reached.seeds++
    for (const name of Object.keys(marks)) reached.marks.set(name, (reached.marks.get(name) ?? 0) + 1)
  }

  missingForCi(kind: LoadKind): readonly string[] {
    return missingMarks(this.#reached.get(kind)!.marks, COVERAGE[kind].marks).filter(
      (name) => !SWEEP_ONLY_MARKS.includes(name),
    )
  }

  /** One line for each kind of load that ran. A missing mark is named even where it is not required. */
  report(
    required: 'in CI' | 'with enough seeds' | 'never',
  ): readonly { readonly text: string; readonly isProblem: boolean }[] {
    return [...this.#reached].flatMap(([kind, { seeds, marks }]) => {
      if (seeds === 0 && required !== 'in CI') return []
      const { runs, marks: names } = COVERAGE[kind]
      const missing = missingMarks(marks, names)
      if (missing.length === 0) {
        const rarest = names.toSorted((a, b) => marks.get(a)! - marks.get(b)!).slice(0, RAREST_SHOWN)
        const counts = rarest.map((name) => `${name} (${marks.get(name)})`).join(', ')
        return {
          text: `${kind}: ${seeds} seeds reached all ${names.length} marks; the fewest reached ${counts}`,
          isProblem: false,
        }
      }
      const isProblem =
        required === 'in CI'
          ? this.missingForCi(kind).length > 0
          : required === 'with enough seeds' && seeds >= runs
      const meaning = isProblem
        ? 'so not tested'
        : `which fails only a sweep of ${runs} seeds with all faults`
      return {
        text: `${kind}: never reached in ${seeds} seeds, ${meaning}: ${missing.join(', ')}`,
        isProblem,
      }
    })
  }
}
