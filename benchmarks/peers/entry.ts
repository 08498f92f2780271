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
  hasFixedRate,
  type Pair,
  type Plan,
  PRODUCTION_RATE,
  SCENARIOS,
  type ScenarioName,
} from './plan.js'
import { benchDirectory } from './process-groups.js'
import { outputOf, READY_MS } from './processes.js'
import type { Result, Sample } from './results.js'
import { RETENTION_CHECK_MS, type Servers } from './servers/servers.js'

/** Bounds the disk space of a turn, for each replica. */
const TURN_MAX_BYTES = 5e9
/** After a turn, the records of a topic are deleted if they take more than this on each replica. */
const KEPT_MAX_BYTES = 1.5e9
/** NATS and Redis take records more slowly, so their consumers get fewer. */
const FILL_MAX_MS = { logs: 30_000, others: 3_000 } as const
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
const QUIET = { coreShare: 0.25, windowMs: 200 } as const
/** Idle partitions may keep servers busy for good, but a deletion ends. */
const QUIET_WAIT_MAX_MS = { used: 1_000, removed: 30_000 } as const

type Measured = ClientResponse & Pick<Sample, 'serverSeconds' | 'clientSeconds' | 'compilingShare'>

export class Entry implements Result {
  readonly scenario: ScenarioName
  readonly contender: ContenderName
  readonly title: string
  readonly samples: Sample[] = []
  problem: Result['problem'] = null
  readonly #arena: Arena
  readonly #plan: Plan
  /** Set while this entry has a topic of its own. */
  #writing: Setup | null = null
  #keptBytes = 0

  constructor({ scenario, contender }: Pair, arena: Arena, plan: Plan) {
    this.scenario = scenario
    this.contender = contender
    this.title = contenderTitle({ scenario, contender }, plan)
    this.#arena = arena
    this.#plan = plan
  }

  /** Starts the servers and the client, and creates the topic of all turns, unless that is done. */
  async open(): Promise<Setup> {
    if (this.#writing !== null) return this.#writing
    const request = this.#request(0)
    const setup = await this.#arena.setUp(this, request.fsync)
    const filled = this.#arena.filledTopics.get(setup.servers)
    if (request.verb === 'consume') {
      if (filled === undefined) await this.#fill(setup, request)
      return setup
    }
    if (this.#arena.filledTopics.delete(setup.servers)) await this.#remove(setup, { ...request, ...filled })
    await setup.admin.send({ ...request, verb: 'create' }, READY_MS)
    this.#writing = setup
    return setup
  }

  async turn(turnMs: number): Promise<Sample> {
    const { isCold, readApi, verb } = SCENARIOS[this.scenario]
    const setup = await this.open()
    const { servers, client } = setup
    const request = { ...this.#request(turnMs), ...this.#arena.filledTopics.get(servers) }
    const { records, elapsedMs, ...figures } = await (readApi === 'perf-test'
      ? this.#perfTest(servers, request)
      : this.#measure(servers, [client.pid], () => this.#send(client, request)))
    if (verb === 'produce') this.#keptBytes += records * request.sizeBytes
    if (isCold) {
      this.#writing = null
      this.#arena.end()
    } else if (this.#keptBytes > KEPT_MAX_BYTES) await this.#trim(setup, request)
    else await this.#whenQuiet(servers, QUIET_WAIT_MAX_MS.used)
    const dueMs = verb === 'keyed' ? scheduleMs(request.records) : turnMs
    return {
      // A producer stops early at TURN_MAX_BYTES.
      seconds: (verb === 'produce' ? Math.min(turnMs, elapsedMs) : turnMs) / 1_000,
      recordsPerSecond: (records * 1_000) / elapsedMs,
      ...figures,
      ...(hasFixedRate(this.scenario) ? { isOverloaded: elapsedMs > dueMs + OVERLOADED_AFTER_MS } : {}),
    }
  }

  async close(): Promise<void> {
    // No other heat uses these servers.
    if (SCENARIOS[this.scenario].verb === 'production') return this.#arena.end()
    if (this.#writing === null) return
    this.#writing = null
    const request = this.#request(0)
    // After a failed turn, this starts a new client.
    await this.#remove(await this.#arena.setUp(this, request.fsync), request)
  }

  #request(turnMs: number): ClientRequest {
    const { verb, sizeBytes, partitions, producers, readApi, isCold } = SCENARIOS[this.scenario]
    const { small } = this.#plan
    const isTuned = this.contender === 'kafka-default-tuned'
    const request = {
      verb,
      sizeBytes,
      fsync: hasFsync(this),
      topic: `${this.scenario}-${this.contender}`,
      partitions: small ? Math.min(partitions, SMALL.partitions) : partitions,
      producers: small ? Math.min(producers, SMALL.producers) : producers,
      readApi: readApi === 'perf-test' ? 'group' : readApi,
      durationMs: turnMs,
      records: small ? SMALL.records : TURN_MAX_BYTES / sizeBytes,
      leadInRecords: 0,
      rate: verb === 'production' ? PRODUCTION_RATE : FIXED_RATE,
      lingerMs: this.contender.endsWith('no-linger') || isTuned ? 0 : 5,
      requestsInFlight: isTuned ? 1 : 5,
      batchBytes:
        verb === 'keyed' || verb === 'awaited' || (verb === 'production' && !isTuned)
          ? KAFKA_BATCH_BYTES
          : BATCH_BYTES,
    }
    if (verb !== 'keyed') return request
    const leadInRecords = small || isCold ? 0 : (FIXED_RATE * LEAD_IN_MS) / 1_000
    const records = Math.min(request.records, leadInRecords + (FIXED_RATE * request.durationMs) / 1_000)
    return { ...request, records, leadInRecords, durationMs: scheduleMs(records) + GIVE_UP_AFTER_MS }
  }

  async #remove({ servers, admin }: Setup, request: ClientRequest): Promise<void> {
    await admin.send({ ...request, verb: 'remove' }, READY_MS)
    // Servers delete the files of a topic after they have responded.
    await this.#whenQuiet(servers, QUIET_WAIT_MAX_MS.removed)
  }

  async #trim({ servers, admin }: Setup, request: ClientRequest): Promise<void> {
    this.#keptBytes = 0
    await admin.send({ ...request, verb: 'trim' }, READY_MS)
    if (servers.kafkaPorts !== undefined) await delay(RETENTION_CHECK_MS + QUIET.windowMs)
    await this.#whenQuiet(servers, QUIET_WAIT_MAX_MS.removed)
  }

  async #fill({ servers, admin, client }: Setup, request: ClientRequest): Promise<void> {
    await admin.send({ ...request, verb: 'create' }, READY_MS)
    const limits = {
      durationMs: servers.kafkaPorts === undefined ? FILL_MAX_MS.others : FILL_MAX_MS.logs,
      records: Math.min(request.records, CONSUMED_RECORDS_MAX),
    }
    const { records } = await this.#send(client, { ...request, ...limits, verb: 'produce' })
    this.#arena.filledTopics.set(servers, { topic: request.topic, records })
  }

  /** Runs the tool again and again until the time is up. */
  async #perfTest(servers: Servers, request: ClientRequest): Promise<Measured> {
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
    run: () => Promise<ClientResponse>,
  ): Promise<Measured> {
    // No turn pays for the unwritten pages of an earlier one.
    if (!this.#plan.small && process.platform === 'linux')
      await outputOf(['sync', '-f', benchDirectory()], 'install coreutils')
    const sinceOfServers = stopwatch(servers.pids)
    const sinceOfClient = stopwatch(clientPids)
    const response = await run()
    const { records } = response
    const [ofServers, ofClient] = [sinceOfServers(), sinceOfClient()]
    const hasJvm =
      CONTENDERS[this.contender].system === 'kafka' || SCENARIOS[this.scenario].readApi === 'perf-test'
    const compilingShare = (ofServers.compiling + ofClient.compiling) / (ofServers.all + ofClient.all)
    return {
      ...response,
      // A JVM that has run for days compiles no more.
      serverSeconds: ((ofServers.all - ofServers.compiling) * 1e6) / records,
      clientSeconds: ((ofClient.all - ofClient.compiling) * 1e6) / records,
      ...(hasJvm ? { compilingShare } : {}),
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

function contenderTitle({ scenario, contender }: Pair, { secondNode }: Plan): string {
  if (contender === 'vltava-second-node') return `Vltava on Node ${Number.parseInt(secondNode!.version, 10)}`
  const { title } = CONTENDERS[contender]
  if (!['kafka', 'kafkajs', 'platformatic'].includes(contender) || !SCENARIOS[scenario].fsync) return title
  return `${title}, ${hasFsync({ scenario, contender }) ? 'set to fsync' : 'no fsync'}`
}

function hasFsync({ scenario, contender }: Pair): boolean {
  const { verb, fsync } = SCENARIOS[scenario]
  if (verb === 'production' && CONTENDERS[contender].system === 'kafka') return false
  return fsync && !contender.startsWith('kafka-default')
}

/** The time until this many records are due. */
function scheduleMs(records: number): number {
  return Math.ceil((records * 1_000) / FIXED_RATE)
}
