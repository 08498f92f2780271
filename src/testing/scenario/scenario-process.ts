// A simulated process that runs user code. It can be killed at any `await` and is then restarted from scratch.
import type { Random } from '../../base/random.ts'
import type { Client } from '../../client/client.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TestClientOptions } from '../cluster/test-client.ts'
import { SimulatedClock } from '../simulation/simulated-clock.ts'
import type { World } from '../simulation/world.ts'
import { type SimulationClock, withSleep } from './simulation-clock.ts'

/** The delay before a failed process is restarted, as by a supervisor. */
const RESTART_MS = 500

/** The argument of a simulated process's `main`. Await only promises from this object: they never settle after a kill. */
export interface SimulationProcess {
  readonly name: string
  /** 1 on the first start, incremented by each restart. */
  readonly run: number
  readonly clock: SimulationClock
  /** Seeded random numbers. Use them instead of `Math.random`. */
  readonly random: Random
  /** Creates a client that dies with the process. */
  client(options?: TestClientOptions): Client
  /** Resolves after `ms` of virtual time, unless the process is killed first. */
  sleep(ms: number): Promise<void>
  /** Adds a line to the trace. */
  log(text: string): void
}

/** The entry point of a process. The process has finished once this returns or resolves. */
export type ProcessMain = (process: SimulationProcess) => Promise<void> | void

export interface ProcessOptions {
  /**
   * What happens if `main` throws: `'fail'` (the default) fails the simulation, `'restart'` restarts the process after 500 ms.
   */
  readonly onError?: 'fail' | 'restart'
}

export interface ScenarioProcessParts {
  readonly world: World
  readonly name: string
  readonly main: ProcessMain
  readonly onError: 'fail' | 'restart'
  readonly onProblem: (what: string, cause: unknown) => void
}

interface Run {
  readonly number: number
  readonly clock: SimulatedClock
}

/** The handle that `sim.process()` returns, to inspect, crash and restart the process. */
export class ScenarioProcess {
  readonly name: string
  readonly #parts: ScenarioProcessParts
  #runs = 0
  #run: Run | null = null
  #isFinished = false

  constructor(parts: ScenarioProcessParts) {
    this.#parts = parts
    this.name = parts.name
  }

  get isRunning(): boolean {
    return this.#run !== null
  }

  /** Whether `main` has resolved. A finished process never restarts. */
  get isFinished(): boolean {
    return this.#isFinished
  }

  /** How many times the process has been started. */
  get runs(): number {
    return this.#runs
  }

  /**
   * Kills the process, like SIGKILL: its pending promises never settle. State outside `main` is kept. The process stays down
   * until `restart()` or `sim.quiesce()`. Does nothing if it is not running.
   */
  crash(): void {
    if (this.#run !== null) this.#end('is killed')
  }

  /** Starts the process again. @throws VltavaError INVALID_ARGUMENT if it is running or has finished */
  restart(): void {
    if (this.#run !== null) throw new VltavaError('INVALID_ARGUMENT', `process ${this.name} runs already`)
    if (this.#isFinished) throw new VltavaError('INVALID_ARGUMENT', `process ${this.name} has finished`)
    this.#start()
  }

  #start(): void {
    const { world, name, main } = this.#parts
    const run: Run = { number: ++this.#runs, clock: new SimulatedClock({ kernel: world.kernel }) }
    this.#run = run
    world.log(`${name} starts run ${run.number}`)
    const process = this.#createContext(run)
    // Run `main` from a timer of the process's clock, so that halting that clock stops all of its code.
    run.clock.setTimer(0, () => {
      const ended = (async () => main(process))()
      ended.then(
        () => this.#finished(run),
        (error: unknown) => this.#failed(run, error),
      )
    })
  }

  #createContext(run: Run): SimulationProcess {
    const { world, name } = this.#parts
    const clock = withSleep(run.clock)
    return {
      name,
      run: run.number,
      clock,
      random: world.streams.stream(`process/${name}/${run.number}`),
      client: (options = {}) => world.cluster.client({ name, clock: run.clock, options }).client,
      sleep: (ms) => clock.sleep(ms),
      log: (text) => {
        if (this.#run === run) world.log(`${name}: ${text}`)
      },
    }
  }

  #finished(run: Run): void {
    if (this.#run !== run) return
    this.#isFinished = true
    this.#end('has finished')
  }

  #failed(run: Run, error: unknown): void {
    if (this.#run !== run) return
    const { world, onError, onProblem } = this.#parts
    this.#end(`fails: ${String(error)}`)
    if (onError === 'fail') {
      onProblem(`process ${this.name} threw ${String(error)}`, error)
      return
    }
    const { kernel } = world
    kernel.schedule(kernel.nowMs + RESTART_MS, () => {
      if (this.#run === null) this.#start()
    })
  }

  #end(how: string): void {
    const { world, name } = this.#parts
    world.log(`${name} ${how}`)
    this.#run!.clock.halt()
    this.#run = null
    world.network.killed(name)
  }
}
