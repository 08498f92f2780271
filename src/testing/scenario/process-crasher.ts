import type { Random } from '../../base/random.ts'
import { randomElement, randomExponential } from '../process/random-choices.ts'
import { faultDurationMs } from '../simulation/nemesis.ts'
import type { SimulationEnvironment } from '../simulation/simulation-environment.ts'
import type { ScenarioProcess } from './scenario-process.ts'

export interface ProcessCrasherOptions {
  readonly environment: SimulationEnvironment
  readonly processes: readonly ScenarioProcess[]
  readonly onFault: (name: 'crash-process') => void
}

/** The `crash-process` fault: kills scenario processes at random times and restarts them later. */
export class ProcessCrasher {
  readonly #options: ProcessCrasherOptions
  readonly #random: Random
  #isStopped = false

  constructor(options: ProcessCrasherOptions) {
    this.#options = options
    this.#random = options.environment.randomStreams.stream('crasher')
  }

  start(): void {
    const { kernel, config } = this.#options.environment
    kernel.schedule(kernel.nowMs + config.faultEveryMs * randomExponential(this.#random), () => {
      if (this.#isStopped) return
      this.#crashRandomProcess()
      this.start()
    })
  }

  stop(): void {
    this.#isStopped = true
  }

  #crashRandomProcess(): void {
    const { environment, processes, onFault } = this.#options
    const running = processes.filter(({ isRunning }) => isRunning)
    if (running.length === 0) return
    const victim = randomElement(this.#random, running)
    environment.log(`fault crash-process ${victim.name}`)
    onFault('crash-process')
    victim.crash()
    const { kernel, config } = environment
    kernel.schedule(kernel.nowMs + faultDurationMs(this.#random, config), () => {
      if (!this.#isStopped && !victim.isRunning) victim.restart()
    })
  }
}
