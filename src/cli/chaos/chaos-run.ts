// Runs a chaos test: starts a cluster, applies load and faults, waits for recovery, and checks the recorded client operations.
import { closeSync, openSync, writeSync } from 'node:fs'
import { silentLog } from '../../base/log.ts'
import type { Client } from '../../client/client.ts'
import { createClient } from '../../client/node.ts'
import { checkHistory } from '../../core/history-checker/check-history.ts'
import type { HistoryEvent, TopicPartitionKey } from '../../core/history-checker/history.ts'
import { HISTORY_HEADER, historyLine } from '../../core/history-checker/history-file.ts'
import { HistoryRecorder } from '../../core/history-checker/history-recorder.ts'
import { toVltavaError } from '../../model/errors.ts'
import { createNodeEnvironment } from '../../server/node-environment.ts'
import { formatSeconds } from '../terminal/output.ts'
import { scanLogs, whenIsrsComplete, whenReplicasIdentical } from './chaos-checks.ts'
import { ChaosCluster, sleep } from './chaos-cluster.ts'
import { type ChaosFaultName, generateSchedule, injectFaults } from './chaos-faults.ts'
import type { ChaosReport, ChaosStatistics } from './chaos-report.ts'
import { ChaosWorkload } from './chaos-workload.ts'

const TOPIC = 'chaos'
const REPLICATION_FACTOR_MAX = 3
const READY_TIMEOUT_MS = 60_000
/** The time allowed for recovery after the last fault. It usually takes seconds. */
const RECOVERY_TIMEOUT_MS = 60_000
const READ_ALL_TIMEOUT_MS = 120_000
const ACK_POLL_INTERVAL_MS = 50

export interface ChaosOptions {
  readonly durationMs: number
  readonly intervalMs: number
  readonly faults: readonly ChaosFaultName[]
  /** The seed of the fault schedule; null picks a random one. */
  readonly seed: number | null
  readonly brokers: number
  readonly partitions: number
  readonly producers: number
  readonly consumers: number
  readonly settings: Readonly<Record<string, string>>
}

export interface ChaosRunOptions {
  readonly options: ChaosOptions
  readonly seed: number
  readonly dataDir: string
  readonly historyFile: string
  /** Aborts the chaos test: the nodes are stopped, and the file of recorded client operations is kept. */
  readonly signal: AbortSignal
  readonly announce: (text: string) => void
  readonly statistics: ChaosStatistics
}

export async function runChaos(run: ChaosRunOptions): Promise<ChaosReport> {
  const { options, dataDir, historyFile } = run
  const historyFd = openSync(historyFile, 'w')
  try {
    writeSync(historyFd, HISTORY_HEADER)
    const cluster = await ChaosCluster.create(dataDir, options.brokers, options.settings)
    try {
      return await new ChaosRun(run, cluster, historyFd).execute()
    } finally {
      await cluster.close()
    }
  } finally {
    closeSync(historyFd)
  }
}

class ChaosRun {
  readonly #options: ChaosRunOptions
  readonly #cluster: ChaosCluster
  readonly #recorder: HistoryRecorder
  readonly #startMs = performance.now()
  readonly #failureMessages: string[] = []
  #injectedFaultCounts: ReadonlyMap<ChaosFaultName, number> = new Map()

  constructor(options: ChaosRunOptions, cluster: ChaosCluster, historyFd: number) {
    this.#options = options
    this.#cluster = cluster
    this.#recorder = new HistoryRecorder((event: HistoryEvent) => {
      // Write synchronously, so that the recorded operations survive a crash of this process.
      writeSync(historyFd, historyLine(event))
      options.statistics.add(event)
    })
  }

  async execute(): Promise<ChaosReport> {
    const { signal, announce } = this.#options
    this.#cluster.startAll()
    await this.#cluster.whenReady(READY_TIMEOUT_MS, signal)
    announce(`${this.#cluster.nodes.length} nodes are up; clients reach them at ${this.#cluster.bootstrap}`)
    const client = createClient({ bootstrap: this.#cluster.bootstrap, log: null })
    try {
      const { brokers, partitions } = this.#options.options
      const replicationFactor = Math.min(REPLICATION_FACTOR_MAX, brokers)
      await client.admin.createTopic({ name: TOPIC, partitions, replicationFactor })
      await this.#runWorkload(client)
    } finally {
      await client.close()
    }
    this.#cluster.network.heal()
    await this.#cluster.stopAll()
    return this.#report()
  }

  async #runWorkload(client: Client): Promise<void> {
    const { options, seed, statistics, signal } = this.#options
    const workload = new ChaosWorkload({
      bootstrap: this.#cluster.bootstrap,
      topic: TOPIC,
      partitions: options.partitions,
      producers: options.producers,
      consumers: options.consumers,
      seed,
      recorder: this.#recorder,
      clock: createNodeEnvironment(silentLog).clock,
      nowMs: () => this.#nowMs(),
      signal,
    })
    statistics.startAckGapTimer(this.#nowMs())
    try {
      await this.#injectFaults()
      if (!signal.aborted) await this.#recover(client, workload)
    } finally {
      await workload.stopProducing()
      statistics.stopAckGapTimer(this.#nowMs())
      await workload.stopConsuming()
      this.#failureMessages.push(...workload.failures)
    }
    if (!signal.aborted) await this.#verifyReplicas(client, workload)
  }

  async #injectFaults(): Promise<void> {
    const { options, seed, signal, announce } = this.#options
    const nodes = this.#cluster.nodes.map(({ id }) => id)
    const over = new AbortController()
    const timer = setTimeout(() => over.abort(), options.durationMs)
    const untilOver = AbortSignal.any([signal, over.signal])
    const schedule = generateSchedule({ ...options, seed, nodes })
    this.#injectedFaultCounts = await injectFaults(this.#cluster, schedule, untilOver, announce)
    await sleep(options.durationMs, untilOver)
    clearTimeout(timer)
  }

  /** Ends all faults, and waits until the cluster has recovered and every partition accepts records. */
  async #recover(client: Client, workload: ChaosWorkload): Promise<void> {
    const { signal, announce } = this.#options
    const healedMs = this.#nowMs()
    this.#cluster.network.heal()
    this.#cluster.startAll()
    announce('the faults are over: everything is healed and started')
    await this.#cluster.whenReady(RECOVERY_TIMEOUT_MS, signal).catch((thrown: unknown) => {
      if (!signal.aborted) this.#failureMessages.push(toVltavaError(thrown).message)
    })
    const missing = await whenIsrsComplete({ client, topic: TOPIC, timeoutMs: RECOVERY_TIMEOUT_MS, signal })
    const silent = await this.#whenAllPartitionsAcknowledge(workload.partitionKeys)
    if (signal.aborted) return
    this.#failureMessages.push(...missing, ...silent)
    if (missing.length === 0 && silent.length === 0) {
      announce(
        `all replicas are in sync and all partitions take records, ${formatSeconds(this.#nowMs() - healedMs)} later`,
      )
    }
  }

  /** Returns an error message for each partition that acknowledges no new record in time. */
  async #whenAllPartitionsAcknowledge(keys: readonly TopicPartitionKey[]): Promise<readonly string[]> {
    const { statistics, signal } = this.#options
    const sinceMs = this.#nowMs()
    for (;;) {
      const silent = keys.filter((key) => (statistics.lastAcknowledgedAtMs(key) ?? 0) < sinceMs)
      if (silent.length === 0 || signal.aborted) return []
      if (this.#nowMs() > sinceMs + RECOVERY_TIMEOUT_MS) {
        return silent.map(
          (key) =>
            `${key}: no send was acknowledged within ${formatSeconds(RECOVERY_TIMEOUT_MS)} after the faults`,
        )
      }
      await sleep(ACK_POLL_INTERVAL_MS, signal)
    }
  }

  /** Waits until all replicas are byte-identical, then rereads the whole topic. The producers must have stopped. */
  async #verifyReplicas(client: Client, workload: ChaosWorkload): Promise<void> {
    const { signal, announce } = this.#options
    const check = { client, topic: TOPIC, timeoutMs: RECOVERY_TIMEOUT_MS, signal }
    const unequal = await whenReplicasIdentical({ ...check, nodes: this.#cluster.nodes })
    if (signal.aborted) return
    this.#failureMessages.push(...unequal)
    if (unequal.length === 0) announce('the replicas have the same bytes')
    for (const { laggingPartitions } of await workload.readAll(READ_ALL_TIMEOUT_MS)) {
      for (const [key, { position, largestOffset }] of laggingPartitions) {
        this.#failureMessages.push(
          `${key}: read up to ${position}, but offset ${largestOffset} is known to exist`,
        )
      }
    }
    if (!signal.aborted) announce('everything was read once more from the beginning')
  }

  #report(): ChaosReport {
    const { options, seed, dataDir, historyFile, signal, statistics } = this.#options
    for (const { node, lastLines } of this.#cluster.unexpectedExits) {
      this.#failureMessages.push(`node ${node} ended by itself; the end of its log:\n${lastLines.join('\n')}`)
    }
    for (const node of this.#cluster.nodesKilledAfterStopTimeout) {
      this.#failureMessages.push(`node ${node} did not stop in time after SIGTERM and was killed`)
    }
    for (const { node, line, text, repeated } of scanLogs(this.#cluster.nodes)) {
      const more = repeated === 0 ? '' : ` (and ${repeated} more)`
      this.#failureMessages.push(`node ${node}, line ${line} of its log: ${text}${more}`)
    }
    return {
      seed,
      isInterrupted: signal.aborted,
      durationMs: options.durationMs,
      statistics,
      faults: Object.fromEntries(this.#injectedFaultCounts),
      check: signal.aborted ? null : checkHistory(this.#recorder.events),
      problems: this.#failureMessages,
      historyFile,
      dataDir,
    }
  }

  #nowMs(): number {
    return performance.now() - this.#startMs
  }
}
