// Writers who compete for a few keys with `append`, and the history of each key.
import { setTimeout as delay } from 'node:timers/promises'
import type { Client } from '../../../src/client/client.ts'
import { parseToken } from '../../../src/client/common/token.ts'
import type { AppendReceipt } from '../../../src/client/keys/append-api.ts'
import { text } from '../../../src/client/typed/text-codecs.ts'
import type { Topic } from '../../../src/client/typed/topic.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { eventually } from '../numbered-stream.ts'
import type { History, RegisterOperation } from './porcupine.ts'

export const TOPIC = 'registers'
export const KEYS = ['a', 'b', 'c'] as const
/** Each client has a writer for each key and timeout. One gives up during a fault, and the other retries through it. */
const TIMEOUTS_MS = [150, 20_000]
/** Leaves CPU time for the brokers that restart. */
const PAUSE_MS = 5

export class AppendRecorder {
  /** The highest in any receipt. */
  leaderEpoch = 0
  readonly #topics: readonly Topic<string>[]
  /** An append with an unknown outcome has its unique value in place of the version. */
  readonly #histories = new Map<string, RegisterOperation[]>(KEYS.map((key) => [key, []]))
  readonly #writers: Promise<unknown>
  readonly #failures: unknown[] = []
  #time = 0
  #isStopping = false

  constructor(clients: readonly Client[]) {
    this.#topics = clients.map((client) => client.topic(TOPIC, { value: text() }))
    const writers = this.#topics.flatMap((topic) =>
      KEYS.flatMap((key) => TIMEOUTS_MS.map((timeout) => this.#write(topic, key, timeout))),
    )
    this.#writers = Promise.all(writers.map((writer) => writer.catch((error) => this.#failures.push(error))))
  }

  /** For each key. */
  #storedCounts(): readonly number[] {
    return [...this.#histories.values()].map(
      (history) => history.filter((one) => one.kind === 'stored').length,
    )
  }

  /** Resolves once every key has had so many more successes. */
  async progress(count: number): Promise<void> {
    const before = this.#storedCounts()
    await eventually(`${count} more appends to every key`, async () => {
      if (this.#failures.length > 0) throw this.#failures[0]
      return this.#storedCounts().every((now, i) => now >= before[i]! + count) || null
    })
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    await this.#writers
  }

  /** Stops the writers. A plain scan supplies the final reads, and the versions that no receipt named. */
  async finish(): Promise<readonly History[]> {
    await this.stop()
    if (this.#failures.length > 0) throw this.#failures[0]
    const [byValue, byKey] = [new Map<string, string>(), new Map<string | null, string>()]
    for await (const { key, value, offset, raw } of this.#topics[0]!.records({ follow: false })) {
      const version = `${offset + 1}@${raw.leaderEpoch}`
      byValue.set(value, version)
      byKey.set(key, version)
    }
    const time = ++this.#time
    return [...this.#histories].map(([key, history]) => [
      ...history.map((one) => ({ ...one, version: byValue.get(one.version) ?? one.version })),
      { kind: 'final-read', expected: '', version: byKey.get(key) ?? '', call: time, return: time },
    ])
  }

  async #write(topic: Topic<string>, key: string, timeout: number): Promise<void> {
    let ifVersion: string | null = null
    while (!this.#isStopping) {
      const call = ++this.#time
      const value = `v${call}`
      const expected = decodeVersion(ifVersion)
      const record = (kind: RegisterOperation['kind'], version: string): void => {
        this.#histories.get(key)!.push({ kind, expected, version, call, return: ++this.#time })
      }
      try {
        const receipt: AppendReceipt = await topic.append(key, [value], { ifVersion, timeout })
        this.leaderEpoch = Math.max(this.leaderEpoch, receipt.leaderEpoch)
        ifVersion = receipt.version
        record('stored', decodeVersion(ifVersion))
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        const isConflict = error.code === 'CONDITION_FAILED'
        // Other definite errors are left out. If such an item is stored anyway, no operation explains its version.
        if (!error.definite) record('unknown', value)
        else if (isConflict) record('conflict', '')
        if (isConflict) ifVersion = error.currentVersion ?? null
      }
      await delay(PAUSE_MS)
    }
  }
}

function decodeVersion(token: string | null): string {
  if (token === null) return ''
  const { offset, leaderEpoch } = parseToken(token)[0]!
  return `${offset}@${leaderEpoch}`
}
