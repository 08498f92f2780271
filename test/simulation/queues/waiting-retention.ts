// Runs whose jobs expire at once, in a topic that waits for its queues. It checks the rule RETENTION.
import type { Random } from '../../../src/base/random.ts'
import { WAIT_FOR_QUEUES } from '../../../src/model/queues/queue-policy.ts'
import { randomChance, randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import { demand } from '../invariants/violation.ts'
import { outcomeOf, type PartitionModel } from '../modelled/partition-model.ts'
import type { SimulationPlan } from '../run/simulation-plan.ts'
import { TINY_SEGMENTS } from '../transactions/transaction-plan.ts'
import type { Job } from './delivery-ledger.ts'
import { JOBS } from './queue-plan.ts'

export function withWaitingRetention(plan: SimulationPlan, random: Random): SimulationPlan {
  if (plan.queues === undefined || plan.recordKeys !== null || !randomChance(random, 50)) return plan
  const limit = randomElement(random, [{ 'retention.ms': '100' }, { 'retention.bytes': '0' }])
  const configs = { ...TINY_SEGMENTS, ...limit, [WAIT_FOR_QUEUES]: 'true' }
  return {
    ...plan,
    settings: { ...plan.settings, 'log.retention.check.interval.ms': randomElement(random, [200, 1_000]) },
    topics: plan.topics.map((topic) =>
      topic.name === JOBS ? { ...topic, configs: { ...topic.configs, ...configs } } : topic,
    ),
  }
}

export function hasWaitingRetention({ topics }: SimulationPlan): boolean {
  return topics.some(({ configs }) => WAIT_FOR_QUEUES in configs)
}

/** A time in which a group has no worker. Its leaders then unload it, and only its stored state protects its jobs. */
export interface WorkerBreak {
  readonly group: string
  readonly afterMs: number
  readonly forMs: number
}

export function workerBreakOf(plan: SimulationPlan, random: Random): WorkerBreak | null {
  if (!hasWaitingRetention(plan) || randomChance(random, 30)) return null
  const group = randomElement(random, plan.queues!.workerGroups)
  return { group, afterMs: randomIntBetween(random, 0, 3_000), forMs: 4_000 }
}

export interface RetentionLedgerOptions {
  readonly plan: SimulationPlan
  readonly models: () => readonly PartitionModel[]
  readonly mayBeFinished: (job: Job) => boolean
  readonly onMark: (name: string) => void
}

export class RetentionLedger {
  readonly #options: RetentionLedgerOptions
  readonly #isEnabled: boolean
  /** The log ends at the first delivery to each group. Earlier records may have been deleted before the group existed. */
  readonly #protectedFrom = new Map<string, ReadonlyMap<PartitionModel, number>>()
  readonly #checkedBelow = new Map<PartitionModel, number>()

  constructor(options: RetentionLedgerOptions) {
    this.#options = options
    this.#isEnabled = hasWaitingRetention(options.plan)
  }

  /** Call after each event, with its deliveries. */
  observe(delivered: readonly Job[]): void {
    if (!this.#isEnabled) return
    const { plan, models } = this.#options
    for (const { group } of delivered)
      if (!this.#protectedFrom.has(group))
        this.#protectedFrom.set(group, new Map(models().map((model) => [model, model.endOffset])))
    // An operator's deletions in partition 0 wait for nothing.
    for (const model of models())
      if (model.topic === JOBS && !(plan.deletesRecords && model.partition === 0)) this.#checkDeleted(model)
  }

  #checkDeleted(model: PartitionModel): void {
    const { mayBeFinished, onMark } = this.#options
    const { topic, partition, logStartOffset } = model
    for (const record of model.records(this.#checkedBelow.get(model) ?? 0, logStartOffset)) {
      if (outcomeOf(record) === 'aborted') continue
      const { offset } = record
      const deleted = `retention has deleted ${model.name}@${offset}`
      let isFinishedByAny = false
      for (const [group, ends] of this.#protectedFrom) {
        if (mayBeFinished({ group, topic, partition, offset })) isFinishedByAny = true
        else
          demand(
            offset < (ends.get(model) ?? 0),
            'RETENTION',
            () => `${deleted}, which ${group} has not finished`,
          )
      }
      demand(isFinishedByAny, 'RETENTION', () => `${deleted}, which no queue has finished`)
      onMark('finished job expired')
    }
    this.#checkedBelow.set(model, logStartOffset)
  }
}
