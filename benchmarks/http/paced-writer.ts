// Appends numbered messages to streams in turn, at a fixed rate. It is an idempotent producer, so it can retry.
import { setTimeout as delay } from 'node:timers/promises'
import { READY_MS } from '../cluster.js'
import { inLoops } from '../keys/stage.js'
import { Connection, requireSuccess, statusOf } from './connection.js'
import { MESSAGE_BYTES, messageText } from './stage.js'

const CONNECTIONS_MAX = 200

export interface WriterOptions {
  readonly port: number
  readonly paths: readonly string[]
  /** Of all streams together. */
  readonly perSecond: number
  readonly sizeBytes?: number
}

export class PacedWriter {
  /** The acknowledged messages of each stream. */
  readonly counts: Map<string, number>
  acknowledged = 0
  retries = 0
  /** Rejects as soon as a write has failed. */
  readonly done: Promise<void>
  readonly #options: WriterOptions
  #isStopped = false

  constructor(options: WriterOptions) {
    const { port, paths, perSecond } = options
    this.#options = options
    this.counts = new Map(paths.map((path) => [path, 0]))
    const startMs = performance.now()
    // It must divide the number of streams, so that each stream stays with one connection.
    const connections = Math.min(paths.length, CONNECTIONS_MAX)
    this.done = inLoops(connections, async (first) => {
      const connection = new Connection(port)
      for (let turn = first; !this.#isStopped; turn += connections) {
        const dueMs = startMs + (1_000 * turn) / perSecond
        while (dueMs > performance.now()) await delay(Math.max(1, dueMs - performance.now()))
        await this.#append(connection, paths[turn % paths.length]!, dueMs)
      }
      connection.close()
    })
    this.done.catch(() => (this.#isStopped = true))
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.done
  }

  async #append(connection: Connection, path: string, dueMs: number): Promise<void> {
    const index = this.counts.get(path)!
    const body = messageText(index, dueMs, this.#options.sizeBytes ?? MESSAGE_BYTES)
    const headers = `producer-id: bench\r\nproducer-epoch: 0\r\nproducer-seq: ${index}\r\n`
    const deadlineMs = performance.now() + READY_MS
    let response = await connection.send('POST', path, body, headers)
    while (statusOf(response) >= 503 && performance.now() < deadlineMs) {
      this.retries++
      await delay(50)
      response = await connection.send('POST', path, body, headers)
    }
    requireSuccess(response)
    this.counts.set(path, index + 1)
    this.acknowledged++
  }
}
