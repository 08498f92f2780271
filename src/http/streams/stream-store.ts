// Reads and changes the HTTP streams of one topic. A stream is one key, and its head is that key's latest record, which carries the
// stream's whole state (stream-state.ts). Every write reads the head, decides, and appends on the condition that the head is still the
// latest record. After a conflict it starts again.
//
// To save that read, a store remembers the heads that it has written. A remembered head may be stale, which only makes the condition fail.
// Any outcome that writes nothing, such as a refusal, is decided on a linearizable get instead (HTTP-03). A store never uses the heads of
// another store. So the brokers have checked that its client may read the path before any response depends on the stream.
//
// A stream may expire at a fixed time, or a TTL after its latest record; `expiryMsOf` gives that time. An expired stream has *ended* once
// its head carries the expiry time as `endsAt`, and has a timestamp from the leader's clock that has reached it. To *erase* a stream is to
// remove all records of its key.
import { concatBytes } from '../../base/bytes.ts'
import type { Clock } from '../../base/clock.ts'
import type { LatestRecord } from '../../client/typed/keys/topic-keys.ts'
import type { Topic } from '../../client/typed/topic.ts'
import { REQUEST_TIMEOUT_MS } from '../common/budgets.ts'
import { HttpError, hasCode, isConflict } from '../common/reply.ts'
import type { ServedTopic } from '../common/served-topic.ts'
import { eventEncodingOf, incompleteCharacter } from '../reads/event-stream.ts'
import {
  type Decision,
  expiryMsOf,
  formatState,
  hasEnded,
  type LoadedHead,
  type NewRecord,
  needsRenewal,
  notAStream,
  parseState,
  STATE_HEADER,
  type StreamHead,
  type StreamState,
  stateWithoutData,
  streamNotFound,
} from './stream-state.ts'

/** A remembered head takes about 700 bytes. A head with a long path or many producers is not remembered. */
const REMEMBERED_HEADS = { countMax: 10_000, charactersMax: 600 } as const

/** An append with less time would more likely end with an unknown outcome than succeed. */
const APPEND_TIMEOUT_MIN_MS = 1_000

/** A read waits this long for its renewal, because a serverless function may be frozen once it has responded. */
const RENEWAL_TIMEOUT_MS = 2_000

/** A get waits while its key is in an open transaction. The eraser must not, because other streams wait for their turn. */
const EXPIRY_GET_TIMEOUT_MS = 3_000

/** The latest record of the streams that were written last, by topic and path. It saves a write its get. */
export type HeadCache = Map<string, { readonly head: StreamHead; readonly storeId: symbol }>

interface WriteResult {
  readonly head: StreamHead
  readonly hasAppended: boolean
}

export class StreamStore {
  readonly topic: ServedTopic
  /** The store whose client has the permissions for upkeep: to see the retention, and to erase expired streams. */
  readonly #owner: StreamStore
  readonly #heads: HeadCache
  /** Stands for this store in the cache, which must not keep a closed client in memory. */
  readonly #id = Symbol()
  readonly #clock: Clock
  /** For each path that is being written: resolves when its last write has ended. */
  readonly #lastWrites = new Map<string, Promise<unknown>>()
  readonly #renewals = new Map<string, Promise<unknown>>()

  constructor(topic: ServedTopic, heads: HeadCache, owner?: StreamStore) {
    this.topic = topic
    this.#owner = owner ?? this
    this.#heads = heads
    this.#clock = topic.context.environment.clock
  }

  /**
   * Runs a task with the owner's client. If the brokers refuse that client, the caller gets a 500, because its own token is not at fault.
   */
  async asOwner<T>(task: (owner: StreamStore) => Promise<T>): Promise<T> {
    try {
      return await task(this.#owner)
    } catch (thrown) {
      if (
        this.#owner === this ||
        !hasCode(thrown, 'SASL_AUTHENTICATION_FAILED', 'TOPIC_AUTHORIZATION_FAILED')
      )
        throw thrown
      const message = `The gateway's own login cannot manage the expiry of streams in topic "${this.topic.name}" (${thrown.code}). Give it a user with ACLs for that.`
      throw new HttpError('INTERNAL_ERROR', message)
    }
  }

  /** @throws HttpError NOT_FOUND, NOT_A_STREAM */
  async require(path: string): Promise<LoadedHead> {
    const head = await this.#load(path, REQUEST_TIMEOUT_MS)
    if (head === null || this.#hasExpired(head)) throw streamNotFound()
    return head
  }

  /** The writes of one path take turns, in call order. `decide` may run repeatedly, and gets null if the stream is absent or expired. */
  write(path: string, decide: (head: StreamHead | null) => Decision): Promise<WriteResult> {
    const deadlineMs = this.#clock.monotonicMs() + REQUEST_TIMEOUT_MS
    const run = (): Promise<WriteResult> => this.#write(path, decide, deadlineMs)
    const result = this.#lastWrites.get(path)?.then(run) ?? run()
    const forget = (): boolean => this.#lastWrites.get(path) === ended && this.#lastWrites.delete(path)
    const ended: Promise<unknown> = result.then(forget, forget)
    this.#lastWrites.set(path, ended)
    return result
  }

  /**
   * Renews the stream's TTL with a record without data, if that is due. It ignores errors, because a read must not fail for this. A
   * conflict means that another write has renewed the TTL.
   */
  async renew(path: string, head: StreamHead): Promise<void> {
    if (!needsRenewal(head, this.#clock.wallMs())) return
    const renewal =
      this.#renewals.get(path) ??
      this.#append(path, head, { state: stateWithoutData(head), data: null }, RENEWAL_TIMEOUT_MS)
        .catch(() => {})
        .finally(() => this.#renewals.delete(path))
    this.#renewals.set(path, renewal)
    await renewal
  }

  /** Erases the stream. It also erases a key whose latest record is no part of a stream, so that such a path can be repaired (HTTP-09). */
  async delete(path: string): Promise<void> {
    const record = await this.#get(path, REQUEST_TIMEOUT_MS)
    const state = record && parseState(record.headers[STATE_HEADER])
    if (record === null || (state !== null && this.#hasExpired({ state, timestampMs: record.timestampMs })))
      throw streamNotFound()
    await this.#erase(path, state, record.offset)
  }

  /** Erases the stream with this id if it has expired. If the stream lives on, returns the time at which to look at it again. */
  async eraseIfExpired(path: string, id: string): Promise<number | 'erased' | 'absent'> {
    const record = await this.#get(path, EXPIRY_GET_TIMEOUT_MS)
    const head = record && toHead(record)
    if (head?.state.id !== id) return 'absent'
    const isErased = this.#hasExpired(head) && (await this.#expire(path, head)) === 'erased'
    return isErased ? 'erased' : expiryMsOf(head)
  }

  async #write(
    path: string,
    decide: (head: StreamHead | null) => Decision,
    deadlineMs: number,
  ): Promise<WriteResult> {
    const leftMs = (): number => {
      const timeoutMs = Math.floor(deadlineMs - this.#clock.monotonicMs())
      if (timeoutMs >= APPEND_TIMEOUT_MIN_MS) return timeoutMs
      throw new HttpError(
        'BUSY',
        'The write has waited too long for the other writes of its stream. Try again.',
      )
    }
    const cached = this.#heads.get(this.#cacheKey(path))
    // Read an expired stream's head again. The owner is about to erase it, and must not do so for a client that has lost its permission.
    const isUsable = cached?.storeId === this.#id && !this.#hasExpired(cached.head)
    // Only the first round may use the remembered head. Each later one reads the head from the brokers.
    for (let remembered = isUsable ? cached.head : undefined; ; remembered = undefined) {
      const head = remembered ?? (await this.#load(path, leftMs()))
      const current = head === null || this.#hasExpired(head) ? null : head
      const decision = decide(current)
      if (decision === 'done' || decision instanceof HttpError) {
        if (remembered !== undefined) continue
        if (decision === 'done') return { head: current!, hasAppended: false }
        throw decision
      }
      // An expired stream must be erased before a new one takes its path.
      const isExpired = head !== current
      const outcome = isExpired ? await this.asOwner((owner) => owner.#expire(path, head!)) : null
      if (outcome === 'conflict') continue
      if (outcome === 'early')
        throw new HttpError(
          'BUSY',
          "The stream has expired by this server's clock, but not by the broker's. Try again.",
        )
      const appended = await this.#append(path, current, decision, leftMs())
      if (appended !== null) return { head: appended, hasAppended: true }
    }
  }

  /**
   * Appends the record if `head` is still the latest one, and otherwise returns null. A conflict after which the record may have been
   * stored all the same is thrown, and never retried (HTTP-02).
   */
  async #append(
    path: string,
    head: StreamHead | null,
    { state, data }: NewRecord,
    timeout: number,
  ): Promise<StreamHead | null> {
    const cacheKey = this.#cacheKey(path)
    // In a JSON stream, a record without data has the value `[]`, so that `json()` consumers of the topic can decode it too.
    const value =
      data ?? (eventEncodingOf(state.type) === 'json' ? Uint8Array.of(0x5b, 0x5d) : new Uint8Array(0))
    const header = formatState(state)
    const options = { ifVersion: head?.version ?? null, headers: { [STATE_HEADER]: header }, timeout }
    this.#heads.delete(cacheKey)
    try {
      const { offset, leaderEpoch, timestampMs, version } = await this.topic.raw.append(
        path,
        [value],
        options,
      )
      const next = { state, offset, leaderEpoch, timestampMs, version, nextLead: leadAfter(state, value) }
      if (cacheKey.length + header.length <= REMEMBERED_HEADS.charactersMax)
        this.#heads.set(cacheKey, { head: next, storeId: this.#id })
      if (this.#heads.size > REMEMBERED_HEADS.countMax) this.#heads.delete(this.#heads.keys().next().value!)
      return next
    } catch (thrown) {
      if (isConflict(thrown)) return null
      throw thrown
    }
  }

  /**
   * Erases an expired stream. An erasure has no condition, so a conditional record first ends the stream. A gateway's wrong clock then
   * cannot cost data. If its clock is slow and it still appends, that append and the ending record conflict. If its clock is fast, its
   * ending record gets too early a timestamp from the leader, and ends nothing (`early`).
   */
  async #expire(path: string, head: StreamHead): Promise<'erased' | 'conflict' | 'early'> {
    const end = { state: { ...stateWithoutData(head), endsAt: expiryMsOf(head) }, data: null }
    const last = hasEnded(head) ? head : await this.#append(path, head, end, REQUEST_TIMEOUT_MS)
    if (last === null) return 'conflict'
    if (!hasEnded(last)) return 'early'
    await this.#erase(path, last.state, last.offset)
    return 'erased'
  }

  /** All erasures of one stream have the same id. A late one is thus a duplicate, and spares the next stream at the path (HTTP-14). */
  async #erase(path: string, state: StreamState | null, lastOffset: number): Promise<void> {
    this.#heads.delete(this.#cacheKey(path))
    const { offset } = await this.topic.raw.erase(path, {
      id: state === null ? undefined : `erase-${state.id}`,
    })
    // The erasure was a duplicate of one from before the key's last record. That record is then a copy from the erased stream, as a replay
    // makes it, and needs an erasure with another id.
    if (offset <= lastOffset && state !== null)
      await this.topic.raw.erase(path, { id: `erase-${state.id}-${lastOffset}` })
  }

  async #load(path: string, timeoutMs: number): Promise<LoadedHead | null> {
    const record = await this.#get(path, timeoutMs)
    const head = record && toHead(record)
    if (record !== null && head === null) throw notAStream(record.raw)
    return head
  }

  #get(path: string, timeoutMs: number): Promise<LatestRecord<Uint8Array> | null> {
    return (this.topic.raw.constructor as typeof Topic).getLatest(this.topic.raw, path, timeoutMs)
  }

  #hasExpired(head: Pick<StreamHead, 'state' | 'timestampMs'>): boolean {
    return this.#clock.wallMs() >= expiryMsOf(head)
  }

  #cacheKey(path: string): string {
    return `${this.topic.name}/${path}`
  }
}

function toHead({ headers, value, version, raw, committed }: LatestRecord<Uint8Array>): LoadedHead | null {
  const state = parseState(headers[STATE_HEADER])
  const { offset, leaderEpoch, timestampMs } = raw
  if (state === null) return null
  return { state, version, offset, leaderEpoch, timestampMs, committed, nextLead: leadAfter(state, value) }
}

/**
 * In a text stream: the bytes at the end of this record that begin a UTF-8 character without completing it. The next record stores them as
 * its `lead`.
 */
function leadAfter({ type, lead = [] }: StreamState, value: Uint8Array): readonly number[] | undefined {
  if (eventEncodingOf(type) !== 'text') return undefined
  const next = incompleteCharacter(concatBytes([Uint8Array.from(lead), value.subarray(-3)]))
  return next.length === 0 ? undefined : next
}
