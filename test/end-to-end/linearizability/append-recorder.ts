// Writers who compete for a few keys with `append`, readers, and the history of each key.
import { setTimeout as delay } from 'node:timers/promises'
import { until } from '../../../benchmarks/until.ts'
import type { Client } from '../../../src/client/client.ts'
import { parseToken } from '../../../src/client/common/token.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { Topic } from '../../../src/client/typed/topic.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { STEP_WAIT } from '../numbered-stream.ts'
import type { History, RegisterOperation } from './porcupine.ts'

export const TOPIC = 'registers'
export const KEYS = ['a', 'b', 'c'] as const
/**
 * Its writers append in pairs. A pair shares a request, so the broker looks both up before it stores either. Separate writers seldom
 * meet in that short window.
 */
export const PAIRED_KEY = KEYS[0]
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
  readonly #loops: Promise<unknown>
  readonly #failures: unknown[] = []
  #time = 0
  #isStopping = false

  constructor(clients: readonly Client[]) {
    this.#topics = clients.map((client) => client.topic(TOPIC, { value: text() }))
    const loops = this.#topics.flatMap((topic) =>
      KEYS.flatMap((key) => [
        ...TIMEOUTS_MS.map((timeout) => this.#write(topic, key, timeout)),
        this.#read(topic, key),
      ]),
    )
    this.#loops = Promise.all(loops.map((loop) => loop.catch((error) => this.#failures.push(error))))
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
    await until(
      `${count} more appends to every key`,
      async () => {
        if (this.#failures.length > 0) throw this.#failures[0]
        return this.#storedCounts().every((now, i) => now >= before[i]! + count) || null
      },
      STEP_WAIT,
    )
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    await this.#loops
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

  /** A get that fails has no effect, and is left out. */
  async get(topic: Topic<string>, key: string, readFrom?: number): Promise<void> {
    const kind = readFrom === undefined ? 'get' : 'replica-get'
    const call = ++this.#time
    try {
      const found = await topic.get(key, { readFrom })
      const version = decodeVersion(found?.version ?? null)
      this.#histories.get(key)!.push({ kind, expected: '', version, call, return: ++this.#time })
    } catch (error) {
      if (!(error instanceof VltavaError && error.retriable)) throw error
    }
  }

  /** @returns the last version that the writer knows */
  async append(
    topic: Topic<string>,
    key: string,
    ifVersion: string | null,
    timeout?: number,
  ): Promise<string | null> {
    const call = ++this.#time
    const value = `v${call}`
    const expected = decodeVersion(ifVersion)
    const record = (kind: RegisterOperation['kind'], version: string): void => {
      this.#histories.get(key)!.push({ kind, expected, version, call, return: ++this.#time })
    }
    try {
      const receipt = await topic.append(key, [value], { ifVersion, timeout })
      this.leaderEpoch = Math.max(this.leaderEpoch, receipt.leaderEpoch)
      record('stored', decodeVersion(receipt.version))
      return receipt.version
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      const isConflict = error.code === 'CONDITION_FAILED'
      const current = error.currentVersion ?? null
      // Other definite errors are left out. If such an item is stored anyway, no operation explains its version.
      if (!error.definite) record('unknown', value)
      else if (isConflict) record('conflict', decodeVersion(current))
      return isConflict ? current : ifVersion
    }
  }

  async #write(topic: Topic<string>, key: string, timeout: number): Promise<void> {
    for (let version: string | null = null; !this.#isStopping; await delay(PAUSE_MS)) {
      const append = (): Promise<string | null> => this.append(topic, key, version, timeout)
      version = key === PAIRED_KEY ? (await Promise.all([append(), append()]))[1] : await append()
    }
  }

  async #read(topic: Topic<string>, key: string): Promise<void> {
    for (; !this.#isStopping; await delay(PAUSE_MS)) await this.get(topic, key)
  }
}

function decodeVersion(token: string | null): string {
  if (token === null) return ''
  const { offset, leaderEpoch } = parseToken(token)[0]!
  return `${offset}@${leaderEpoch}`
}
