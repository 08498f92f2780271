// Events that the random faults lack or rarely hit.
import type { Random } from '../../../src/base/random.ts'
import {
  randomChance,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { sleep } from '../run/operator.ts'
import { tolerate } from '../transactions/load-context.ts'
import { moveLeadersTwice } from '../transactions/operators.ts'
import type { KeyLoadOptions } from './key-context.ts'
import { ACCOUNTS, CLOCK_STEP_MS, EVENTS } from './key-plan.ts'

const CLOCK_STEP_EVERY_MS = 500

export class KeyFaults {
  readonly #options: KeyLoadOptions
  readonly #operator: SimulatedClient
  readonly #random: Random

  constructor(options: KeyLoadOptions) {
    this.#options = options
    this.#operator = options.cluster.client()
    this.#random = options.random('faults')
  }

  /** Ends when the cluster has recovered. */
  async run(): Promise<void> {
    const { isCompacted, hasErasures, hasOperator } = this.#options.keys
    await Promise.all([
      (isCompacted || hasErasures) && this.#advanceClocks(),
      hasOperator && this.#keepMovingLeaders(),
    ])
  }

  /** The writer may lose the response and stall, while the leader moves and others write the key (KEY-03). */
  onItemCommitted(writer: SimulatedClient, topic: string): void {
    const { keys, cluster, network, isCalm, onTrace, onFailure } = this.#options
    if (isCalm() || !randomChance(this.#random, keys.lostResponsePercent)) return
    const { clock } = this.#operator
    clock.setTimer(0, () => {
      onTrace(`${writer.name} loses its connections at a commit`)
      for (const { name } of cluster.nodes) network.breakChannels(writer.name, name)
      writer.clock.pause()
      clock.setTimer(randomIntBetween(this.#random, 1, 800), () => writer.clock.resume())
      if (randomChance(this.#random, 50)) this.#moveLeaders(topic).catch(onFailure)
    })
  }

  stepClocks(): void {
    const { cluster, onTrace } = this.#options
    onTrace(`all wall clocks advance by ${CLOCK_STEP_MS} ms`)
    for (const { clock } of cluster.clients) clock.jumpWall(CLOCK_STEP_MS)
    for (const node of cluster.nodes) {
      node.clockSettings = {
        ...node.clockSettings,
        wallAheadMs: (node.clockSettings.wallAheadMs ?? 0) + CLOCK_STEP_MS,
      }
      node.currentIncarnation?.clock.jumpWall(CLOCK_STEP_MS)
    }
  }

  async #advanceClocks(): Promise<void> {
    while (!this.#options.isStopping()) {
      this.stepClocks()
      await sleep(this.#operator.clock, CLOCK_STEP_EVERY_MS)
    }
  }

  async #keepMovingLeaders(): Promise<void> {
    while (!this.#options.isCalm()) {
      await this.#moveLeaders(randomChance(this.#random, 75) ? ACCOUNTS : EVENTS)
      await sleep(this.#operator.clock, 1_000 * randomExponential(this.#random))
    }
  }

  async #moveLeaders(topic: string): Promise<void> {
    const options = this.#options
    await moveLeadersTwice(this.#operator.client, { topic, random: this.#random, plan: options.plan }).catch(
      (error: unknown) => tolerate(options, 'operator', error),
    )
  }
}
