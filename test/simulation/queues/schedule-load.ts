// Schedules that the producers write again and again, as services do at each start, and mostly around a due time.
import type { Random } from '../../../src/base/random.ts'
import { text } from '../../../src/client/node.ts'
import type { RecordView } from '../../../src/formats/record/batch-reader.ts'
import { TIMERS_TOPIC } from '../../../src/model/topic-name.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { LoadDriver } from '../modelled/modelled-load.ts'
import type { PartitionModel } from '../modelled/partition-model.ts'
import { sleep } from '../run/operator.ts'
import { PRODUCER_LIMITS, tolerate } from '../transactions/load-context.ts'
import type { ClockErrors } from './clock-errors.ts'
import type { QueueLoadOptions } from './queue-context.ts'
import { RUNS } from './queue-plan.ts'
import { ScheduleLedger } from './schedule-ledger.ts'

const SCHEDULES = [
  { id: 'interval', options: { every: '1s', partition: 0 } },
  { id: 'pattern', options: { cron: '*/2 * * * * *', timeZone: 'Europe/Prague', partition: 0 } },
] as const
/** Clocks show whole milliseconds. */
const ROUNDING_MS = 2

export class ScheduleLoad {
  readonly #options: QueueLoadOptions
  readonly #driver: LoadDriver
  readonly #clocks: ClockErrors
  readonly #ledger: ScheduleLedger
  readonly #isEnabled: boolean
  readonly #acknowledged = new Set<string>()

  constructor(options: QueueLoadOptions, driver: LoadDriver, clocks: ClockErrors) {
    this.#options = options
    this.#driver = driver
    this.#clocks = clocks
    this.#ledger = new ScheduleLedger(options.onMark)
    this.#isEnabled = randomChance(options.random('schedules'), 50)
  }

  /** Ends when the faults are over. */
  async upsert({ client, clock, name }: SimulatedClient, random: Random): Promise<void> {
    if (!this.#isEnabled) return
    const topic = client.topic(RUNS, { value: text(), producer: client.producer(PRODUCER_LIMITS) })
    while (!this.#options.isCalm()) {
      const { id, options } = randomElement(random, SCHEDULES)
      try {
        if (randomChance(random, 80)) await topic.schedule(id, name, options)
        else
          await client.transaction((tx) => topic.schedule(id, name, { ...options, tx }), {
            timeoutMs: 2_000,
            producer: PRODUCER_LIMITS,
          })
        this.#acknowledged.add(id)
      } catch (error) {
        tolerate(this.#options, name, error)
      }
      await sleep(clock, 1_000 - (clock.wallMs() % 1_000) + 50 * randomExponential(random))
    }
  }

  onRecord(model: PartitionModel, record: RecordView): void {
    if (model.topic === TIMERS_TOPIC) this.#ledger.addTimer(model, record)
    if (model.topic !== RUNS) return
    const latestMs = this.#driver.process.clock.wallMs() + this.#clocks.timerErrorMs(false) + ROUNDING_MS
    this.#ledger.addRun(model, record, latestMs)
  }

  /** Each schedule must run once more by itself, and is then cancelled. No write of a producer may be in flight. */
  async finish(): Promise<void> {
    if (!this.#isEnabled) return
    const counts = [...this.#acknowledged].map((id) => [id, this.#ledger.runsCount(id)] as const)
    for (const [id, count] of counts)
      await this.#driver.settle('SCHEDULE', () =>
        this.#ledger.runsCount(id) > count ? null : `schedule ${id} has stopped`,
      )
    const topic = this.#driver.process.client.topic(RUNS, { value: text() })
    await this.#driver.settle('DRAIN', () =>
      Promise.all(SCHEDULES.map(({ id }) => topic.cancelTimer(id))).then(
        () => null,
        (error: unknown) => tolerate(this.#options, 'operator', error).message,
      ),
    )
  }

  checkAtRest(): void {
    for (const { id } of SCHEDULES) this.#ledger.checkAtRest(id)
  }
}
