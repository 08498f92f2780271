// One contender in one scenario: it takes turns and keeps their figures.
import { setTimeout as delay } from 'node:timers/promises'
import { jvmCompilerSeconds, processCpuSeconds } from '../cpu-time.js'
import type { Arena, Setup } from './arena.js'
import type { ClientProcess } from './client-process.js'
import type { ClientRequest, ClientResponse } from './clients/protocol.js'
import {
  CONTENDERS,
  type ContenderName,
  LATENCY_RATE,
  type Plan,
  SCENARIOS,
  type ScenarioName,
} from './plan.js'
import { outputOf, READY_MS } from './processes.js'
import type { Result, Sample } from './results.js'

/** Bounds the disk space of a turn, for each replica. */
const TURN_MAX_BYTES = 2e9
const CONSUMED_RECORDS_MAX = 3_000_000
const SMALL_RECORDS = 2_000
/** Beyond its duration, a request may take this long. */
const GRACE_MS = 40_000
/** Servers delete the files of a topic after they have answered. */
const DELETE_MS = 300

export class Entry implements Result {
  readonly scenario: ScenarioName
  readonly contender: ContenderName
  readonly samples: Sample[] = []
  problem: Result['problem'] = null
  readonly #arena: Arena
  readonly #plan: Plan
  #topics = 0
  /** All turns of a consumer read one topic. */
  #filled: ClientRequest | null = null

  constructor(pair: Plan['pairs'][number], arena: Arena, plan: Plan) {
    this.scenario = pair.scenario
    this.contender = pair.contender
    this.#arena = arena
    this.#plan = plan
  }

  /** @param changes makes a turn for warming up */
  async turn(changes: Partial<ClientRequest> = {}): Promise<Sample> {
    const request = { ...this.#request(), ...changes }
    const setup = await this.#arena.setUp(this.contender, request.fsync)
    if (request.verb === 'consume') {
      this.#filled ??= await this.#fill(setup, request)
      return this.#measure(setup, this.#filled)
    }
    await this.#send(setup.admin, { ...request, verb: 'create' })
    const sample = await this.#measure(setup, request)
    await this.#send(setup.admin, { ...request, verb: 'remove' })
    if (!this.#plan.small) await delay(DELETE_MS)
    return sample
  }

  #request(): ClientRequest {
    const { verb, fsync, sizeBytes } = SCENARIOS[this.scenario]
    return {
      verb,
      fsync,
      sizeBytes,
      topic: `${this.scenario}-${this.contender}-${this.#topics++}`,
      durationMs: Math.round(this.#plan.turnMs * CONTENDERS[this.contender].turnShare),
      records: this.#plan.small ? SMALL_RECORDS : TURN_MAX_BYTES / sizeBytes,
      rate: LATENCY_RATE,
      lingerMs: this.contender === 'kafka-no-linger' ? 0 : 5,
    }
  }

  async #fill({ admin, client }: Setup, request: ClientRequest): Promise<ClientRequest> {
    await this.#send(admin, { ...request, verb: 'create' })
    const limits = {
      durationMs: 2 * request.durationMs,
      records: Math.min(request.records, CONSUMED_RECORDS_MAX),
    }
    const { records } = await this.#send(client, { ...request, ...limits, verb: 'produce' })
    return { ...request, records }
  }

  async #measure({ servers, client }: Setup, request: ClientRequest): Promise<Sample> {
    // No turn pays for the unwritten pages of an earlier one.
    if (!this.#plan.small && process.platform === 'linux')
      await outputOf(['sync', '-f', this.#arena.directory], 'install coreutils')
    const sinceOfServers = stopwatch(servers.pids)
    const sinceOfClient = stopwatch([client.pid])
    const { records, elapsedMs, ...percentiles } = await this.#send(client, request)
    const [ofServers, ofClient] = [sinceOfServers(), sinceOfClient()]
    return {
      recordsPerSecond: (records * 1_000) / elapsedMs,
      // A JVM that has run for days compiles no more.
      serverSeconds: ((ofServers.all - ofServers.compiling) * 1e6) / records,
      clientSeconds: ((ofClient.all - ofClient.compiling) * 1e6) / records,
      compilingShare: (ofServers.compiling + ofClient.compiling) / (ofServers.all + ofClient.all),
      ...percentiles,
    }
  }

  /** A small run shares its machine with other work, and must not fail for that. */
  #send(client: ClientProcess, request: ClientRequest): Promise<ClientResponse> {
    return client.send(request, request.durationMs + (this.#plan.small ? READY_MS : GRACE_MS))
  }
}

/** @returns a function that returns the processor seconds of these processes since now. */
function stopwatch(pids: readonly number[]): () => { readonly all: number; readonly compiling: number } {
  const sum = (secondsOf: (pid: number) => number): number =>
    pids.reduce((seconds, pid) => seconds + secondsOf(pid), 0)
  const [all, compiling] = [sum(processCpuSeconds), sum(jvmCompilerSeconds)]
  return () => ({ all: sum(processCpuSeconds) - all, compiling: sum(jvmCompilerSeconds) - compiling })
}
