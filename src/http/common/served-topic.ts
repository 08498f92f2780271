// One topic that the HTTP handler serves. `ServedTopic` gives the routes the topic's records as plain bytes, and its metadata, which the
// client calls a *view*. If the topic has codecs, it also checks that a written record can be decoded, and applies their schemas.
//
// A built-in codec has a *definition*: a format, such as JSON, and an optional schema, which may change a value, as by adding a default.
// `format.parse` reads bytes without the schema, and `codec.encode` runs the schema and serializes. Together they give the stored form.
import { messageWithCauses } from '../../base/errors.ts'
import type { Client } from '../../client/client.ts'
import type { ClientContext } from '../../client/cluster/client-context.ts'
import type { TopicView } from '../../client/cluster/cluster-view.ts'
import { neverAborted } from '../../client/common/abort.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import { findWriteDenial, type KeyWrite } from '../../client/keys/key-permission.ts'
import { fetchFreshTopic } from '../../client/keys/versions.ts'
import { ReadRoutingCache } from '../../client/session/read-routing-cache.ts'
import { bytes } from '../../client/typed/codecs/codec.ts'
import { findInexactData } from '../../client/typed/codecs/inexact-data.ts'
import { RecordDecoder } from '../../client/typed/codecs/record-decoder.ts'
import type { CodecDefinition } from '../../client/typed/codecs/schema-codecs.ts'
import { definitionOf } from '../../client/typed/codecs/schema-trial.ts'
import type { TopicFormat } from '../../client/typed/codecs/topic-codecs.ts'
import { differences } from '../../client/typed/codecs/value-paths.ts'
import type { Topic } from '../../client/typed/topic.ts'
import { isCodecUnavailable, VltavaError } from '../../model/errors.ts'
import { REQUEST_TIMEOUT_MS } from './budgets.ts'

/** The internals of a client. It asks the object's own class, because a framework can bundle one copy of `Client` for each route. */
export function contextOf(client: Client): ClientContext {
  return (client.constructor as typeof Client).contextOf(client)
}

/** The metadata of the topics that one handler has used. */
export class TopicViews {
  readonly #context: ClientContext
  readonly #cache: ReadRoutingCache

  constructor(client: Client) {
    this.#context = contextOf(client)
    this.#cache = new ReadRoutingCache(this.#context)
  }

  async cached(name: string): Promise<TopicView> {
    const { metadata } = this.#context
    metadata.retain(name)
    try {
      return await this.#cache.topic(name, this.#deadlineMs(), neverAborted())
    } finally {
      metadata.release(name)
    }
  }

  fresh(name: string, signal: AbortSignal | null): Promise<TopicView> {
    const limits = { method: 'metadata', signal, deadlineMs: this.#deadlineMs() }
    return fetchFreshTopic(this.#context, { topic: name, limits }, [])
  }

  #deadlineMs(): number {
    return this.#context.environment.clock.monotonicMs() + REQUEST_TIMEOUT_MS
  }
}

export class ServedTopic {
  readonly name: string
  readonly client: Client
  readonly context: ClientContext
  readonly raw: Topic<Uint8Array | null>
  /** Whether the topic's readers can handle a deleted key. */
  readonly allowsTombstones: boolean
  readonly #views: TopicViews
  readonly #format: TopicFormat | null
  readonly #decoder: RecordDecoder | null

  /** @param format null if any bytes are allowed */
  constructor(client: Client, views: TopicViews, name: string, format: TopicFormat | null = null) {
    this.name = name
    this.client = client
    this.context = contextOf(client)
    this.raw = client.topic(name, { value: bytes(), tombstones: true })
    this.allowsTombstones = format?.tombstones ?? true
    this.#views = views
    this.#format = format
    this.#decoder = format && new RecordDecoder(format)
  }

  view(): Promise<TopicView> {
    return this.#views.cached(this.name)
  }

  /** Fetches the topic's metadata anew. Use it before refusing a request because of the cached metadata, which may be outdated. */
  freshView(signal: AbortSignal | null = null): Promise<TopicView> {
    return this.#views.fresh(this.name, signal)
  }

  /** @throws VltavaError TOPIC_AUTHORIZATION_FAILED if the brokers would refuse a write of the key */
  async requireWrite(key: string | null, kind: KeyWrite['kind'] = 'append'): Promise<void> {
    const bytes = key === null ? null : this.context.environment.cpu.encodeUtf8(key)
    const denial = await findWriteDenial(this.context, await this.view(), { key: bytes, kind })
    if (denial !== null) throw denial
  }

  /** The key as its schema stores it. An invalid key is left as it is: a read finds nothing for it, and a write is refused. */
  async storedKeyOf(key: string): Promise<string> {
    const codec = this.#format?.key
    const definition = codec && definitionOf(codec)
    if (definition?.schema === undefined) return key
    const { format } = definition
    const given = this.context.environment.cpu.encodeUtf8(key)
    try {
      await codec!.decode(given)
    } catch {
      return key
    }
    try {
      const encoded = await codec!.encode(format.parse(given))
      const stored =
        typeof encoded === 'string' ? encoded : new TextDecoder('utf-8', { fatal: true }).decode(encoded)
      if (stored !== key) requireExact(format, given, stored)
      return stored
    } catch (thrown) {
      throw this.#invalidError('The key', thrown)
    }
  }

  /**
   * Decodes the records as a consumer would, and returns the values to store.
   * @throws VltavaError INVALID_VALUE, CODEC_UNAVAILABLE
   */
  async validate(
    key: string | null,
    values: readonly (Uint8Array | null)[],
    headers: Readonly<Record<string, string>>,
  ): Promise<readonly (Uint8Array | null)[]> {
    if (this.#decoder === null) return values
    const { cpu, clock } = this.context.environment
    const record: Omit<ConsumerRecord, 'value'> = {
      topic: this.name,
      partition: -1,
      offset: -1,
      leaderEpoch: -1,
      timestampMs: clock.wallMs(),
      key: key === null ? null : cpu.encodeUtf8(key),
      headers: Object.entries(headers).map(([name, text]) => ({ key: name, value: cpu.encodeUtf8(text) })),
    }
    const stored: (Uint8Array | null)[] = []
    for (const [index, value] of values.entries()) {
      try {
        await this.#decoder.decode({ ...record, value })
        stored.push(value && (await this.#storedValueOf(value)))
      } catch (thrown) {
        throw this.#invalidError(values.length === 1 ? 'The record' : `Record ${index + 1}`, thrown)
      }
    }
    return stored
  }

  /** The bytes stay as they came unless the schema changes the value, because a signature may cover them. */
  async #storedValueOf(given: Uint8Array): Promise<Uint8Array> {
    const codec = this.#format!.value
    const definition = definitionOf(codec)
    if (definition?.schema === undefined) return given
    const { format } = definition
    const encoded = await codec.encode(format.parse(given))
    if (differences(format.parse(given), format.parse(encoded)).length === 0) return given
    requireExact(format, given, encoded)
    return typeof encoded === 'string' ? this.context.environment.cpu.encodeUtf8(encoded) : encoded
  }

  #invalidError(what: string, thrown: unknown): unknown {
    if (isCodecUnavailable(thrown)) return thrown
    const reason = messageWithCauses((thrown as Error).cause ?? thrown)
    return new VltavaError('INVALID_VALUE', `${what} does not fit topic "${this.name}": ${reason}`)
  }
}

/** Throws if storing `encoded` in place of `given` would change data that parsing cannot keep exactly, such as a large number. */
function requireExact(
  format: CodecDefinition['format'],
  given: Uint8Array,
  encoded: string | Uint8Array,
): void {
  const problem = findInexactData(format, given, format.parse(encoded))
  if (problem !== null)
    throw new TypeError(
      `the schema changes it, and then ${problem}. Send only what the schema leaves as it is.`,
    )
}
