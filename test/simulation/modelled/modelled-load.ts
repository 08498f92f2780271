// A load that replaces the recorded clients and is checked against models of the logs: transactions, queues, tiering or keys.
import type { Random } from '../../../src/base/random.ts'
import type { RunningNodeView, SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import type { SideLoadOptions } from '../run/side-load.ts'
import { supervise } from '../run/supervisor.ts'

/** For each step of the recovery, in a cluster that is whole. Many times the longest transaction timeout. */
const SETTLE_MAX_MS = 45_000
export const POLL_MS = 100

export interface ModelledLoad {
  /** The topic whose records an operator may delete. */
  readonly cleanedTopic: string
  /** Runs once the topics of the plan exist. */
  prepare(operator: SimulatedClient): Promise<void>
  /** Resolves when the faults are over and all work is done. */
  run(): Promise<void>
  /** Called after each event, with the nodes that it may have changed. @throws InvariantViolation */
  observe(changed: readonly RunningNodeView[]): void
  /** @throws InvariantViolation */
  checkFiles(nodes: readonly RunningNodeView[]): void
  /** @throws InvariantViolation */
  checkAtRest(): Promise<void>
  /** Runs after all nodes have stopped. @throws InvariantViolation */
  checkRestore?(): Promise<void>
}

export interface ProcessRole {
  /** The kind of process, in marks. */
  readonly role: string
  readonly name: string
  readonly isDone: () => boolean
}

/** The process that never dies. It starts the others and waits for the recovery. */
export class LoadDriver {
  readonly process: SimulatedClient
  readonly #options: SideLoadOptions

  constructor(options: SideLoadOptions) {
    this.#options = options
    this.process = options.cluster.client()
  }

  supervise(
    { role, name, isDone }: ProcessRole,
    main: (process: SimulatedClient, random: Random) => Promise<void>,
  ): Promise<void> {
    const options = this.#options
    const random = options.random(name)
    return supervise({ ...options, role, clock: this.process.clock, random, isDone }, () => {
      const supervised = { process: options.cluster.client({ name }), hasEnded: false }
      main(supervised.process, random).then(() => {
        supervised.hasEnded = true
      }, options.onFailure)
      return supervised
    })
  }

  /** Waits until `whyNot` returns null. @throws InvariantViolation with the last reason if that takes too long */
  async settle(invariant: string, whyNot: () => string | null | Promise<string | null>): Promise<void> {
    const { clock } = this.process
    const deadlineMs = clock.monotonicMs() + SETTLE_MAX_MS
    for (;;) {
      const why = await whyNot()
      if (why === null) return
      demand(clock.monotonicMs() < deadlineMs, invariant, () => why)
      await sleep(clock, POLL_MS)
    }
  }

  /** Cuts the links between a node and these hosts for long enough that it loses its partitions. */
  isolate(nodeName: string, hostNames: readonly string[]): void {
    const { plan, network } = this.#options
    network.partition([[nodeName], hostNames.filter((host) => host !== nodeName)])
    this.process.clock.setTimer(plan.settings['broker.session.timeout.ms']! + 1_000, () => network.heal())
  }
}
