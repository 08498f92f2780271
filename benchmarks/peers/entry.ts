// One contender in one scenario: it takes turns and keeps their figures.
import { setTimeout as delay } from 'node:timers/promises'
import { stopwatch } from '../cpu-time.js'
import { consumerPerfTest } from '../kafka/java-tools.js'
import type { Arena, Setup } from './arena.js'
import type { ClientProcess } from './client-process.js'
import { addresses, BATCH_BYTES } from './clients/driver.js'
import type { ClientRequest, ClientResponse } from './clients/protocol.js'
import {
  CONTENDERS,
  type ContenderName,
  FIXED_RATE,
  type Plan,
  SCENARIOS,
  type Scenario,
  type ScenarioName,
} from './plan.js'
import { outputOf, READY_MS } from './processes.js'
import type { Result, Sample } from './results.js'
import type { Servers } from './servers/servers.js'

/** Bounds the disk space of a turn, for each replica. */
const TURN_MAX_BYTES = 2e9
const CONSUMED_RECORDS_MAX = 3_000_000
const SMALL = { records: 2_000, partitions: 12, producers: 5 } as const
/** Beyond its duration, a request may take this long. */
const GRACE_MS = 40_000
/** Kafka's default. Larger batches for each of many partitions would not fit into its producer's buffer. */
const KAFKA_BATCH_BYTES = 16 * 1024

/** The first records of a keyed turn meet empty queues, so they do not count. */
const LEAD_IN_MS = 1_000
/** A system is overloaded if records are still in flight this long after the last one was due. */
const OVERLOADED_AFTER_MS = 1_000
const GIVE_UP_AFTER_MS = 4_000

/** Servers are quiet when they use less than this share of a core for one window. */
const QUIET = { coreShare: 0.25, windowMs: 250 } as const
/** Idle partitions may keep servers busy for good, but a deletion ends. */
const QUIET_WAIT_MAX_MS = { created: 2_000, removed: 30_000 } as const

export class Entry implements Result {
  readonly scenario: ScenarioName
  readonly contender: ContenderName
  readonly title: string
  readonly samples: Sample[] = []
  problem: Result['problem'] = null
  readonly #arena: Arena
  readonly #plan: Plan
  #topics = 0

  constructor({ scenario, contender }: Plan['pairs'][number], arena: Arena, plan: Plan) {
    this.scenario = scenario
    this.contender = contender
    this.title =
      contender === 'vltava-second-node'
        ? `Vltava on Node ${Number.parseInt(plan.secondNode!.version, 10)}`
        : CONTENDERS[contender].title
    this.#arena = arena
    this.#plan = plan
  }

  /** @param changes makes a turn for warming up */
  async turn(changes: Partial<Scenario> = {}): Promise<Sample> {
    const scenario = { ...SCENARIOS[this.scenario], ...changes }
    const request = this.#request(scenario)
    const setup = await this.#arena.setUp(this.contender, request.fsync)
    if (request.verb !== 'consume') return this.#write(setup, request)
    const { servers, client } = setup
    const reading = {
      ...request,
      ...(this.#arena.filledTopics.get(servers) ?? (await this.#fill(setup, request))),
    }
    if (scenario.readApi === 'perf-test') return this.#perfTest(servers, reading)
    return this.#measure(servers, [client.pid], () => this.#send(client, reading))
  }

  #request({ verb, fsync, sizeBytes, partitions, producers, readApi, turnShare }: Scenario): ClientRequest {
    const { small, turnMs } = this.#plan
    const request = {
      verb,
      sizeBytes,
      fsync: fsync && this.contender !== 'kafka-default',
      topic: `${this.scenario}-${this.contender}-${this.#topics++}`,
      partitions: small ? Math.min(partitions, SMALL.partitions) : partitions,
      producers: small ? Math.min(producers, SMALL.producers) : producers,
      readApi: readApi === 'perf-test' ? 'group' : readApi,
      durationMs: Math.round(turnMs * turnShare * CONTENDERS[this.contender].turnShare),
      records: small ? SMALL.records : TURN_MAX_BYTES / sizeBytes,
      leadInRecords: 0,
      rate: FIXED_RATE,
      lingerMs: this.contender === 'kafka-no-linger' ? 0 : 5,
      batchBytes: verb === 'keyed' || verb === 'awaited' ? KAFKA_BATCH_BYTES : BATCH_BYTES,
    }
    if (verb !== 'keyed') return request
    const leadInRecords = small ? 0 : (FIXED_RATE * LEAD_IN_MS) / 1_000
    const records = Math.min(request.records, leadInRecords + (FIXED_RATE * request.durationMs) / 1_000)
    return { ...request, records, leadInRecords, durationMs: scheduleMs(records) + GIVE_UP_AFTER_MS }
  }

  /** Each turn has a new topic, and it is the only one of its cluster. */
  async #write({ servers, client, admin }: Setup, request: ClientRequest): Promise<Sample> {
    await admin.send({ ...request, verb: 'create' }, READY_MS)
    if (request.verb === 'keyed') await this.#whenQuiet(servers, QUIET_WAIT_MAX_MS.created)
    const sample = await this.#measure(servers, [client.pid], async () => {
      const response = await this.#send(client, request)
      if (request.verb !== 'keyed') return response
      return {
        ...response,
        isOverloaded: response.elapsedMs > scheduleMs(request.records) + OVERLOADED_AFTER_MS,
      }
    })
    await admin.send({ ...request, verb: 'remove' }, READY_MS)
    // Servers delete the files of a topic after they have responded.
    await this.#whenQuiet(servers, QUIET_WAIT_MAX_MS.removed)
    return sample
  }

  async #fill(
    { servers, admin, client }: Setup,
    request: ClientRequest,
  ): Promise<Pick<ClientRequest, 'topic' | 'records'>> {
    await admin.send({ ...request, verb: 'create' }, READY_MS)
    const limits = {
      durationMs: Math.round(3 * this.#plan.turnMs * CONTENDERS[this.contender].turnShare),
      records: Math.min(request.records, CONSUMED_RECORDS_MAX),
    }
    const { records } = await this.#send(client, { ...request, ...limits, verb: 'produce' })
    const filled = { topic: request.topic, records }
    this.#arena.filledTopics.set(servers, filled)
    return filled
  }

  /** Runs the tool again and again until the time is up. */
  async #perfTest(servers: Servers, request: ClientRequest): Promise<Sample> {
    const { java, pids } = await this.#arena.tools()
    const target = { name: this.title, brokers: addresses(servers.kafkaPorts!) }
    return this.#measure(servers, pids, async () => {
      const endMs = performance.now() + request.durationMs
      const total = { records: 0, elapsedMs: 0 }
      do {
        total.elapsedMs += (1_000 * request.records) / (await consumerPerfTest(java, target, request))
        total.records += request.records
      } while (performance.now() < endMs)
      return total
    })
  }

  async #measure(
    servers: Servers,
    clientPids: readonly number[],
    run: () => Promise<ClientResponse & Pick<Sample, 'isOverloaded'>>,
  ): Promise<Sample> {
    // No turn pays for the unwritten pages of an earlier one.
    if (!this.#plan.small && process.platform === 'linux')
      await outputOf(['sync', '-f', this.#arena.directory], 'install coreutils')
    const sinceOfServers = stopwatch(servers.pids)
    const sinceOfClient = stopwatch(clientPids)
    const { records, elapsedMs, ...latency } = await run()
    const [ofServers, ofClient] = [sinceOfServers(), sinceOfClient()]
    return {
      recordsPerSecond: (records * 1_000) / elapsedMs,
      // A JVM that has run for days compiles no more.
      serverSeconds: ((ofServers.all - ofServers.compiling) * 1e6) / records,
      clientSeconds: ((ofClient.all - ofClient.compiling) * 1e6) / records,
      compilingShare: (ofServers.compiling + ofClient.compiling) / (ofServers.all + ofClient.all),
      ...latency,
    }
  }

  async #whenQuiet({ pids }: Servers, maxMs: number): Promise<void> {
    if (this.#plan.small) return
    for (const endMs = performance.now() + maxMs; performance.now() < endMs; ) {
      const since = stopwatch(pids)
      await delay(QUIET.windowMs)
      // Where processor time is NaN, one window has to do.
      if (!(since().all > (QUIET.coreShare * QUIET.windowMs) / 1_000)) return
    }
  }

  /** A small run shares its machine with other work, and must not fail for that. */
  #send(client: ClientProcess, request: ClientRequest): Promise<ClientResponse> {
    return client.send(request, request.durationMs + (this.#plan.small ? READY_MS : GRACE_MS))
  }
}

/** The time until this many records are due. */
function scheduleMs(records: number): number {
  return Math.ceil((records * 1_000) / FIXED_RATE)
}
