import type { Random } from '../../base/random.ts'
import { exponential, oneOf } from '../process/random-choices.ts'
import { faultDurationMs } from '../simulation/nemesis.ts'
import type { World } from '../simulation/world.ts'
import type { ScenarioProcess } from './scenario-process.ts'

export interface ProcessCrasherOptions {
  readonly world: World
  readonly processes: readonly ScenarioProcess[]
  readonly onFault: (name: 'crash-process') => void
}

/** Injects the `crash-process` fault: kills scenario processes at random times and restarts them later. */
export class ProcessCrasher {
  readonly #options: ProcessCrasherOptions
  readonly #random: Random
  #isStopped = false

  constructor(options: ProcessCrasherOptions) {
    this.#options = options
    this.#random = options.world.streams.stream('crasher')
  }

  start(): void {
    const { kernel, plan } = this.#options.world
    kernel.schedule(kernel.nowMs + plan.faultEveryMs * exponential(this.#random), () => {
      if (this.#isStopped) return
      this.#crashOne()
      this.start()
    })
  }

  stop(): void {
    this.#isStopped = true
  }

  #crashOne(): void {
    const { world, processes, onFault } = this.#options
    const running = processes.filter(({ isRunning }) => isRunning)
    if (running.length === 0) return
    const victim = oneOf(this.#random, running)
    world.log(`fault crash-process ${victim.name}`)
    onFault('crash-process')
    victim.crash()
    const { kernel, plan } = world
    kernel.schedule(kernel.nowMs + faultDurationMs(this.#random, plan), () => {
      if (!this.#isStopped && !victim.isRunning) victim.restart()
    })
  }
}
