// A process of the scenario: code of the user that faults can kill at any moment and that then starts anew.
import type { Random } from '../../base/random.ts'
import type { Client } from '../../client/client.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TestClientOptions } from '../cluster/test-client.ts'
import { SimulatedClock } from '../simulation/simulated-clock.ts'
import type { World } from '../simulation/world.ts'
import { type SimulationClock, withSleep } from './simulation-clock.ts'

/** After an error a process restarts after this time, as under a supervisor. */
const RESTART_MS = 500

/**
 * One run of a process, as its code sees it. The code may only await promises that come from here, because they end with the
 * process.
 */
export interface SimulationProcess {
  readonly name: string
  /** The number of the run, from 1. */
  readonly run: number
  readonly clock: SimulationClock
  /** Random numbers for this run. */
  readonly random: Random
  /** Makes a client that ends with the process. */
  client(options?: TestClientOptions): Client
  /** Resolves after this virtual time, unless the process has ended. */
  sleep(ms: number): Promise<void>
  /** Adds a line to the trace. */
  log(text: string): void
}

/** The code of a process. The process has finished when this resolves. */
export type ProcessMain = (process: SimulationProcess) => Promise<void> | void

export interface ProcessOptions {
  /**
   * The effect of an error that `main` throws: `'fail'` fails the simulation, `'restart'` restarts the process after half a
   * second. Default `'fail'`.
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

/** A process from outside, made by `sim.process()`. */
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

  /** The number of starts. */
  get runs(): number {
    return this.#runs
  }

  /**
   * Kills the process as SIGKILL does: its pending promises never settle. State outside `main` stays. The process is down until
   * `restart` or `sim.quiesce()`. Does nothing when it does not run.
   */
  crash(): void {
    if (this.#run !== null) this.#end('is killed')
  }

  /** Starts the process again. @throws VltavaError INVALID_ARGUMENT when it runs or has finished. */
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
    const process = this.#processOf(run)
    // Starts in a timer, because all code of a process must run in its own turns.
    run.clock.setTimer(0, () => {
      const ended = (async () => main(process))()
      ended.then(
        () => this.#finished(run),
        (error: unknown) => this.#failed(run, error),
      )
    })
  }

  #processOf(run: Run): SimulationProcess {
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
