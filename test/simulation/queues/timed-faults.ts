// Faults at moments that random ones rarely hit: right after an accept is confirmed, and while timers are half published.
import type { NodeId } from '../../../src/model/ids.ts'
import type { LoadDriver } from '../modelled/modelled-load.ts'
import type { TimedFault } from '../run/simulation-plan.ts'
import type { QueueLoadOptions } from './queue-context.ts'

const RESTART_AFTER_MS = 200

export class TimedFaults {
  readonly #options: QueueLoadOptions
  readonly #driver: LoadDriver
  readonly #counts = { accept: 0, publication: 0 }

  constructor(options: QueueLoadOptions, driver: LoadDriver) {
    this.#options = options
    this.#driver = driver
  }

  /** @param nodeIds the leader that took the step, and then the nodes that die with it */
  onStep(step: TimedFault['step'], nodeIds: () => readonly NodeId[]): void {
    const count = ++this.#counts[step]
    const fault = this.#options.queues.timedFaults.find((each) => each.step === step && each.nth === count)
    if (fault === undefined) return
    const ids = nodeIds()
    // The step's event is still running the broker's code.
    if (ids.length > 0) this.#driver.process.clock.setTimer(0, () => this.#inject(fault, ids))
  }

  #inject({ step, effect }: TimedFault, nodeIds: readonly NodeId[]): void {
    const { cluster, isCalm, onTrace, onMark } = this.#options
    if (isCalm()) return
    const nodes = nodeIds.map((id) => cluster.node(id))
    onTrace(`fault ${effect} ${nodes[0]!.name} at its ${step}`)
    onMark(`${effect} at ${step}`)
    if (effect === 'isolate') {
      // The workers still reach the leader, which does not learn that it is deposed.
      const hostNames = cluster.nodes.map(({ name }) => name)
      this.#driver.isolate(nodes[0]!.name, hostNames)
      return
    }
    for (const node of nodes) {
      node.kill()
      this.#driver.process.clock.setTimer(RESTART_AFTER_MS, () => node.start())
    }
  }
}
