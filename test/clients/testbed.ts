// The broker processes for one client, and the native client as its judge.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { until } from '../../benchmarks/until.ts'
import { lastLines } from '../../src/cli/local/broker-processes.ts'
import { enableAuth, secretFilePath } from '../../src/cli/local/cluster-directory.ts'
import { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../src/cli/local/ports.ts'
import { clusterSecretAuth, localCaFileOf } from '../../src/cli/terminal/security-options.ts'
import type { Client } from '../../src/client/client.ts'
import { type Auth, createClient, VltavaError } from '../../src/client/node.ts'
import type { CompressionType } from '../../src/formats/record/batch-format.ts'
import { QUICK_CHECKPOINTS } from '../end-to-end/command.ts'
import { Programs } from './programs.ts'
import { bufferOf, bytesOf, type TestRecord } from './records.ts'

export const TOPIC = 'orders'
export const PARTITIONS = 6
const POLL_MS = 200

const SETTINGS: Readonly<Record<string, string>> = {
  'num.partitions': String(PARTITIONS),
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  // These only shorten the run.
  'log.retention.check.interval.ms': '500',
  'log.cleaner.backoff.ms': '200',
  'group.consumer.heartbeat.interval.ms': '500',
  'group.consumer.session.timeout.ms': '10000',
  'group.share.heartbeat.interval.ms': '500',
  'group.share.min.record.lock.duration.ms': '1000',
  'timer.topic.num.partitions': '1',
  // Only the kill moves a coordinator, even on a busy machine.
  'broker.session.timeout.ms': '9000',
  'leader.imbalance.check.interval.seconds': '0',
}

const QUICK_UPLOADS = {
  'remote.log.object.bytes': '1024',
  'remote.log.upload.interval.ms': '0',
  'remote.log.manager.task.interval.ms': '100',
}

export interface TestbedOptions {
  readonly records: number
  /** The deadline of each step: against hangs, not a measure of speed. */
  readonly stepMs: number
  readonly verbose: boolean
  readonly brokers: number
  /** As `cluster up --locked` starts them. */
  readonly isLocked: boolean
  /** Whether the brokers have an object store, in a directory. */
  readonly hasStore?: boolean
}

export class Testbed {
  readonly records: number
  readonly cluster: LocalCluster
  readonly programs: Programs
  /** The records that the native client has read or written, by partition and offset. */
  readonly log: readonly TestRecord[][] = Array.from({ length: PARTITIONS }, () => [])
  readonly #failure = new AbortController()
  readonly #stepMs: number
  readonly #kafkaPorts: readonly number[]
  readonly #client: Client
  readonly #storeSettings: Readonly<Record<string, string>>
  #awaited: string | null = null

  private constructor(
    cluster: LocalCluster,
    kafkaPorts: readonly number[],
    options: TestbedOptions & { readonly auth: Auth | null },
  ) {
    this.cluster = cluster
    this.programs = new Programs((error) => this.#failure.abort(error), options.verbose)
    this.records = options.records
    this.#stepMs = options.stepMs
    this.#kafkaPorts = kafkaPorts
    this.#storeSettings = options.hasStore
      ? { ...QUICK_UPLOADS, 'remote.storage.url': pathToFileURL(join(cluster.dataDir, 'store')).href }
      : {}
    this.#client = this.clientOf(options.auth)
    process.on('exit', this.#destroy)
  }

  static async create(options: TestbedOptions): Promise<Testbed> {
    const { brokers } = options
    const [ports, kafkaPorts] = [await freePorts(brokers), await freePorts(brokers)]
    const dataDir = mkdtempSync(join(tmpdir(), 'vltava-clients-'))
    const cluster = LocalCluster.create({ dataDir, brokers, ports })
    if (!options.isLocked) return new Testbed(cluster, kafkaPorts, { ...options, auth: null })
    cluster.useTls()
    enableAuth(dataDir)
    return new Testbed(cluster, kafkaPorts, {
      ...options,
      auth: await clusterSecretAuth(secretFilePath(dataDir), 'the testbed'),
    })
  }

  get caFile(): string {
    return localCaFileOf(this.cluster.dataDir)
  }

  clientOf(auth: Auth | null): Client {
    const { bootstrap, hasTls } = this.cluster
    return createClient({ bootstrap, auth, ...(hasTls && { tls: { ca: readFileSync(this.caFile) } }) })
  }

  get client(): Client {
    return this.#client
  }

  get admin(): Client['admin'] {
    return this.#client.admin
  }

  /** Kafka's `bootstrap.servers`. */
  get brokers(): string {
    return this.cluster.nodes.map(({ id }) => this.kafkaAddress(id)).join(',')
  }

  kafkaAddress(id: number): string {
    return `127.0.0.1:${this.#kafkaPorts[id - 1]}`
  }

  /** Starts the brokers that do not run. */
  async startBrokers(): Promise<void> {
    this.#failure.signal.throwIfAborted()
    for (const { id } of this.cluster.nodes)
      this.cluster.start(id, {
        ...SETTINGS,
        ...QUICK_CHECKPOINTS,
        ...this.#storeSettings,
        'kafka.listener.port': String(this.#kafkaPorts[id - 1]),
      })
    await this.cluster.whenReady(this.#stepMs)
  }

  file(name: string, text: string): string {
    const path = join(this.cluster.dataDir, name)
    writeFileSync(path, text)
    return path
  }

  /** Fails with the work, with a program, or at the deadline. */
  async step(work: () => Promise<void>): Promise<void> {
    const { signal } = this.#failure
    const done = new AbortController()
    const deadline = async (): Promise<never> => {
      await delay(this.#stepMs, null, { signal: AbortSignal.any([signal, done.signal]) }).catch(() => {})
      throw new Error(`waited ${this.#stepMs / 1_000} s until ${this.#awaited ?? 'the client answers'}`)
    }
    try {
      await Promise.race([work(), deadline()])
    } finally {
      done.abort()
      // A failed program is the cause of any other error.
      signal.throwIfAborted()
    }
  }

  /** A refusal of a broker counts as "not yet", since brokers learn of a change one by one. */
  async until(condition: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    this.#awaited = condition
    const check = async (): Promise<boolean> => {
      try {
        return await holds()
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        this.#awaited = `${condition} (${error.message})`
        return false
      }
    }
    await until(condition, check, { timeoutMs: Infinity, pollMs: POLL_MS, signal: this.#failure.signal })
    this.#awaited = null
  }

  /** Writes with the native client, to all partitions in turn. */
  async write(records: readonly TestRecord[], compression: CompressionType = 'none'): Promise<void> {
    const producer = this.#client.producer({ compression })
    const sent = records.map((record, i) => {
      const partition = i % PARTITIONS
      // A member may read the record before its receipt is here.
      this.log[partition]!.push(record)
      const headers = record.headers.map(([key, value]) => ({ key, value: bufferOf(value) }))
      return producer.send({
        ...record,
        topic: TOPIC,
        partition,
        key: bufferOf(record.key),
        value: bufferOf(record.value),
        headers,
      })
    })
    await Promise.all(sent)
    await producer.close()
  }

  /** Fills `log` with the native client. */
  async read(): Promise<void> {
    const consumer = this.#client.consumer({ topic: TOPIC, from: 'beginning' })
    let left = [...(await consumer.endOffsets()).values()].reduce((sum, end) => sum + end)
    if (left === 0) throw new Error('the topic is empty')
    for await (const { partition, offset, timestampMs, key, value, headers } of consumer) {
      this.log[partition]![offset] = {
        timestampMs,
        key: bytesOf(key),
        value: bytesOf(value),
        headers: headers.map((header) => [header.key, bytesOf(header.value)]),
      }
      if (--left === 0) break
    }
  }

  /** The last words of the client, and the last warnings of the brokers. */
  evidence(): readonly string[] {
    const warnings = this.cluster.nodes.flatMap(({ id, logFile }) =>
      lastLines(logFile, 200)
        .filter((line) => !/"level":(30|"info")/.test(line))
        .slice(-4)
        .map((line) => `broker ${id}: ${line.slice(0, 400)}`),
    )
    return [...this.programs.said, ...warnings]
  }

  async end(): Promise<void> {
    this.#failure.abort()
    await this.#client.close({ timeoutMs: 0 })
    this.#destroy()
  }

  /** Synchronous, so that it can run at the exit of this process. */
  readonly #destroy = (): void => {
    process.off('exit', this.#destroy)
    this.programs.end()
    for (const { id } of this.cluster.nodes) this.cluster.signal(id, 'SIGKILL')
    rmSync(this.cluster.dataDir, { recursive: true, force: true, maxRetries: 10 })
  }
}
