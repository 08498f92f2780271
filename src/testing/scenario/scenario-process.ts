// The processes that a scenario starts with `sim.process()`, the fault that crashes them, and the clock that they see.
//
// A scenario is a test that runs application code against a simulated cluster, and a process is an async function of that code. The
// `kernel` is the simulation's scheduler, which runs all callbacks in virtual time.

import type { Clock } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import type { Client } from '../../client/client.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TestClientOptions } from '../cluster/test-client.ts'
import { randomElement, randomExponential } from '../process/random-choices.ts'
import { faultDurationMs } from '../simulation/nemesis.ts'
import { SimulatedClock } from '../simulation/simulated-clock.ts'
import type { SimulationEnvironment } from '../simulation/simulation-environment.ts'

/** A failed process is restarted after this delay, as by a supervisor. */
const RESTART_DELAY_MS = 500

/** The argument of a simulated process's `main`. Await only promises from this object: they never settle after a kill. */
export interface SimulationProcess {
  /** The name that was passed to `sim.process()`. */
  readonly name: string
  /** 1 on the first start, incremented by each restart. */
  readonly run: number
  /** The virtual time. Its timers end with the process. */
  readonly clock: SimulationClock
  /** Seeded random numbers, instead of `Math.random`: `random.below(n)` returns an integer from 0 to n - 1. */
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

/** The options of `sim.process()`. */
export interface ProcessOptions {
  /**
   * What happens if `main` throws: `'fail'` (the default) fails the simulation, `'restart'` restarts the process after 500 ms.
   */
  readonly onError?: 'fail' | 'restart'
}

/** What the parts of one running scenario share. */
export interface ScenarioContext {
  readonly seed: number
  readonly environment: SimulationEnvironment
  readonly processes: ScenarioProcess[]
  readonly endFaults: () => void
  readonly onFailure: (what: string, cause: unknown) => void
}

interface ProcessRun {
  readonly runNumber: number
  readonly clock: SimulatedClock
}

/** The handle that `sim.process()` returns, to inspect, crash and restart the process. */
export class ScenarioProcess {
  /** The name that was passed to `sim.process()`. */
  readonly name: string
  readonly #context: ScenarioContext
  readonly #main: ProcessMain
  readonly #onError: 'fail' | 'restart'
  #startCount = 0
  #currentRun: ProcessRun | null = null
  #isFinished = false

  constructor(context: ScenarioContext, name: string, main: ProcessMain, onError: 'fail' | 'restart') {
    this.name = name
    this.#context = context
    this.#main = main
    this.#onError = onError
  }

  /** Whether the process is running now. */
  get isRunning(): boolean {
    return this.#currentRun !== null
  }

  /** Whether `main` has resolved. A finished process never restarts. */
  get isFinished(): boolean {
    return this.#isFinished
  }

  /** How many times the process has been started. */
  get runs(): number {
    return this.#startCount
  }

  /**
   * Kills the process, like SIGKILL: its pending promises never settle. State outside `main` is kept. The process stays down
   * until `restart()` or `sim.quiesce()`. Does nothing if it is not running.
   */
  crash(): void {
    if (this.#currentRun !== null) this.#terminate('is killed')
  }

  /**
   * Starts the process again.
   * @throws VltavaError INVALID_ARGUMENT if it is running or has finished
   */
  restart(): void {
    if (this.#currentRun !== null)
      throw new VltavaError('INVALID_ARGUMENT', `process ${this.name} runs already`)
    if (this.#isFinished) throw new VltavaError('INVALID_ARGUMENT', `process ${this.name} has finished`)
    this.#start()
  }

  #start(): void {
    const { environment } = this.#context
    const main = this.#main
    const run: ProcessRun = {
      runNumber: ++this.#startCount,
      clock: new SimulatedClock({ kernel: environment.kernel }),
    }
    this.#currentRun = run
    environment.log(`${this.name} starts run ${run.runNumber}`)
    const process = this.#createProcess(run)
    // Run `main` from a timer of the process's clock, so that halting that clock stops all of its code.
    run.clock.setTimer(0, () => {
      const ended = (async () => main(process))()
      ended.then(
        () => this.#onMainFinished(run),
        (error: unknown) => this.#onMainFailed(run, error),
      )
    })
  }

  #createProcess(run: ProcessRun): SimulationProcess {
    const { name } = this
    const { environment } = this.#context
    // `environment.time` lets a test skip time. Its wrapper adds those skips to the wall time of the process.
    const clock = withSleep(environment.time?.clockFor(run.clock) ?? run.clock)
    return {
      name,
      run: run.runNumber,
      clock,
      random: environment.randomStreams.stream(`process/${name}/${run.runNumber}`),
      client: (options = {}) => environment.cluster.client({ name, clock: run.clock, options }).client,
      sleep: (ms) => clock.sleep(ms),
      log: (text) => {
        if (this.#currentRun === run) environment.log(`${name}: ${text}`)
      },
    }
  }

  #onMainFinished(run: ProcessRun): void {
    if (this.#currentRun !== run) return
    this.#isFinished = true
    this.#terminate('has finished')
  }

  #onMainFailed(run: ProcessRun, error: unknown): void {
    if (this.#currentRun !== run) return
    const { environment, onFailure } = this.#context
    this.#terminate(`fails: ${String(error)}`)
    if (this.#onError === 'fail') {
      onFailure(`process ${this.name} threw ${String(error)}`, error)
      return
    }
    const { kernel } = environment
    kernel.schedule(kernel.nowMs + RESTART_DELAY_MS, () => {
      if (this.#currentRun === null) this.#start()
    })
  }

  #terminate(how: string): void {
    const { environment } = this.#context
    environment.log(`${this.name} ${how}`)
    this.#currentRun!.clock.halt()
    this.#currentRun = null
    environment.network.onProcessKilled(this.name)
  }
}

/** The `crash-process` fault: kills scenario processes at random times and restarts them later. */
export class ProcessCrasher {
  readonly #environment: SimulationEnvironment
  readonly #processes: readonly ScenarioProcess[]
  readonly #onFault: (name: 'crash-process') => void
  readonly #random: Random
  #isStopped = false

  constructor(
    environment: SimulationEnvironment,
    processes: readonly ScenarioProcess[],
    onFault: (name: 'crash-process') => void,
  ) {
    this.#environment = environment
    this.#processes = processes
    this.#onFault = onFault
    this.#random = environment.randomStreams.stream('crasher')
  }

  start(): void {
    const { kernel, config } = this.#environment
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
    const running = this.#processes.filter(({ isRunning }) => isRunning)
    if (running.length === 0) return
    const victim = randomElement(this.#random, running)
    this.#environment.log(`fault crash-process ${victim.name}`)
    this.#onFault('crash-process')
    victim.crash()
    const { kernel, config } = this.#environment
    kernel.schedule(kernel.nowMs + faultDurationMs(this.#random, config), () => {
      if (!this.#isStopped && !victim.isRunning) victim.restart()
    })
  }
}

/** A clock with virtual time. It advances only while code waits. */
export interface SimulationClock extends Clock {
  /** Resolves after `ms` of virtual time, unless the clock's process is killed first. */
  sleep(ms: number): Promise<void>
}

export function withSleep(clock: Clock): SimulationClock {
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    setTimer: (delayMs, callback) => clock.setTimer(delayMs, callback),
    afterPendingIo: (callback) => clock.afterPendingIo(callback),
    sleep: (ms) => new Promise((resolve) => clock.setTimer(ms, resolve)),
  }
}
