// Encodes what the function of an `update` returns, together with the stored data that the function did not touch (ADR 103).
// A record stores a schema's input, but the function gets the schema's output. Storing its result as it is could drop the fields that the
// schema does not know, store its defaults, and apply its transforms a second time. So this class remembers the stored value as the "base",
// and has merge-choice.ts put the untouched parts back. Where the outcome may not be what the function meant, it logs a "doubt"
// (update-warnings.ts), or refuses the update.
import { andThen, type MaybeAsync } from '../../../base/async/maybe-async.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { messageWithCauses } from '../../../base/error-causes.ts'
import { isCodecUnavailable, VltavaError } from '../../../model/errors.ts'
import type { ProducerRecord } from '../../common/records.ts'
import { definitionOf } from '../codecs/codec-definition.ts'
import type { TypedRecord } from '../codecs/record-decoder.ts'
import { encodeFields } from '../codecs/record-encoder.ts'
import { type CodecDefinition, describeIssue } from '../codecs/standard-schema.ts'
import type { TopicFormat } from '../codecs/topic-codecs.ts'
import { withoutUnknownFieldWarning } from '../codecs/unknown-fields.ts'
import { isFullyVisible, isSameValue } from '../codecs/value-fingerprint.ts'
import type { Path } from '../codecs/value-paths.ts'
import { type ExactJson, parseExactJson, stringifyExactJson } from './json-numbers.ts'
import type { UpdateOptions } from './key-options.ts'
import { MergeChoice } from './merge-choice.ts'
import type { TopicKeys } from './topic-keys.ts'
import { DOUBTS, type Doubts, isWarningDue, warnOfDoubts } from './update-warnings.ts'
import { MergeBase } from './value-merge.ts'
import {
  isInvalidValue,
  type Reading,
  type RecordCodec,
  tryReading,
  withGeneratedDefaults,
} from './value-reader.ts'

export class UpdateValue {
  readonly #topic: TopicKeys
  readonly #options: UpdateOptions
  /**
   * A codec that does not warn of fields which the schema does not know. `update` keeps such fields on purpose, and also adds some to find
   * out how the schema treats them.
   */
  readonly #codec: RecordCodec
  /** null if the function sees exactly what is stored, or its result replaces that. */
  #base: MergeBase | null = null
  /** The stored JSON, if it has numbers that JavaScript would round or write differently; otherwise null. */
  #exactJson: ExactJson | null = null

  constructor(topic: TopicKeys, options: UpdateOptions) {
    this.#topic = topic
    this.#options = options
    this.#codec = this.#codecOf(withoutUnknownFieldWarning(topic.format))
  }

  #codecOf(format: TopicFormat): RecordCodec {
    return {
      encode: async (input) => await this.#encode(input, format),
      decode: (record) => this.#decode(this.#bytesOf(record)),
    }
  }

  /**
   * Remembers the stored value as the base, if it differs from what the function gets. Call it before the function, which may modify the
   * value. With `replace: true`, the result is stored as it is, so no base is kept. `definition` is null for a codec that is not built in.
   */
  remember(current: TypedRecord<unknown, unknown>): MaybeAsync<void> {
    const { replace } = this.#options
    const definition = definitionOf(this.#topic.format.value)
    if (definition === null) return replace ? undefined : this.#checkRoundTrip(current)
    const bytes = current.raw.value!
    if (definition.format.name === 'json') this.#exactJson = parseExactJson(new TextDecoder().decode(bytes))
    if (definition.format.name === 'msgpack' && !replace) this.#checkRepacking(definition, bytes)
    if (replace || (definition.schema === undefined && this.#exactJson === null)) return
    const stored = this.#exactJson?.value ?? definition.format.parse(bytes)
    if (!isSameValue(stored, current.value)) this.#base = new MergeBase(stored, current.value)
  }

  /** @throws VltavaError INVALID_VALUE, CODEC_UNAVAILABLE */
  encode(result: unknown): MaybeAsync<ProducerRecord> {
    const hasSchema = definitionOf(this.#topic.format.value)?.schema !== undefined
    const isPlain = result === null || result === undefined || (!hasSchema && this.#exactJson === null)
    return isPlain ? this.#encode(result, this.#topic.format) : this.#encodeAndRead(result)
  }

  async #encodeAndRead(result: unknown): Promise<ProducerRecord> {
    const { reading, doubts } = await this.#choose(result)
    // A schema can generate a default, such as a random id, anew at each read. Such defaults are stored where possible, to stay the same.
    const { input, record, unstable } = await withGeneratedDefaults(this.#codec, reading)
    const rounded = this.#exactJson === null ? undefined : stringifyExactJson(input, this.#exactJson).rounded
    if (rounded !== undefined)
      throw this.#refusal(
        [],
        `it would round the stored number ${rounded}. Use a codec that keeps large integers`,
      )
    warnOfDoubts(this.#topic.client.context, this.#topic.format.topic, { ...doubts, unstable: unstable[0] })
    return record
  }

  /**
   * Decides what to store: the result as it is, or merged with the base. A `Reading` is such a candidate, with its record and what a reader
   * would get from it. With `replace: false`, a possible loss of stored fields is an error instead of a doubt.
   */
  async #choose(result: unknown): Promise<{ readonly reading: Reading; readonly doubts: Doubts }> {
    // Without a base the result is stored as it is, so its unknown fields come from the function.
    const plain = await tryReading(
      this.#base === null ? this.#codecOf(this.#topic.format) : this.#codec,
      result,
    )
    // The schema can refuse its own output, as when it turns a string into a Date. If the function has not touched that part, the merge
    // puts the stored input back, and the result becomes valid. That needs a base, and a result that can be compared with it, which an
    // object with private fields or a cycle cannot.
    if (plain instanceof VltavaError && (this.#base === null || !isFullyVisible(result))) throw plain
    if (this.#base === null) return { reading: plain as Reading, doubts: {} }
    const choice = await new MergeChoice(this.#codec, this.#base, result, plain).choose()
    if ('corrupted' in choice) {
      const problem = 'the schema would transform it a second time. Return its input, and pass replace: true'
      throw plain instanceof VltavaError ? plain : this.#refusal(choice.corrupted, problem)
    }
    if (this.#options.replace !== false) return choice
    const { lost, dropped, transformed } = choice.doubts
    if (dropped !== undefined) throw this.#refusal(dropped, DOUBTS.dropped)
    if (lost !== undefined) throw this.#refusal(lost, DOUBTS.lost)
    return { reading: choice.reading, doubts: { transformed } }
  }

  /**
   * Checks that a codec which is not built in encodes the value to the bytes that it came from. Nothing else is known about such a codec,
   * and the bytes may differ for a good reason, such as encryption. So a difference only causes a warning.
   */
  async #checkRoundTrip({ value, headers, raw }: TypedRecord<unknown, unknown>): Promise<void> {
    const { format, client } = this.#topic
    if (!isWarningDue(client.context, format.topic, 'codec')) return
    try {
      if (equalBytes(this.#bytesOf(await encodeFields(format, value, { headers }, null, false)), raw.value!))
        return
    } catch (thrown) {
      if (!isInvalidValue(thrown)) throw thrown
    }
    warnOfDoubts(client.context, format.topic, { codec: [] })
  }

  /**
   * Checks that the stored MessagePack is written back unchanged, because it has distinctions that JavaScript values lack. Another library
   * may also just have chosen other widths for its numbers, so a difference only causes a warning.
   */
  #checkRepacking({ format }: CodecDefinition, bytes: Uint8Array): void {
    const { context } = this.#topic.client
    const { topic } = this.#topic.format
    if (!isWarningDue(context, topic, 'msgpack')) return
    const repacked = format.serialize(format.parse(bytes), { isConverted: false, losses: [] }) as Uint8Array
    if (!equalBytes(repacked, bytes)) warnOfDoubts(context, topic, { msgpack: [] })
  }

  #encode(value: unknown, format: TopicFormat): MaybeAsync<ProducerRecord> {
    const { headers, dependsOn } = this.#options
    const encoding = encodeFields(format, value, { headers, dependsOn }, null, true, 'update')
    const exactJson = this.#exactJson
    if (exactJson === null || value === null) return encoding
    return andThen(encoding, (record) => ({ ...record, value: stringifyExactJson(value, exactJson).text }))
  }

  async #decode(bytes: Uint8Array): Promise<unknown> {
    try {
      return await this.#topic.format.value.decode(bytes)
    } catch (cause) {
      if (isCodecUnavailable(cause)) throw cause
      throw this.#refusal([], `readers would refuse it (${messageWithCauses(cause)})`)
    }
  }

  #bytesOf({ value }: ProducerRecord): Uint8Array {
    const { cpu } = this.#topic.client.context.environment
    return typeof value === 'string' ? cpu.encodeUtf8(value) : (value ?? new Uint8Array())
  }

  #refusal(path: Path, message: string): VltavaError {
    const detail = `Topic "${this.#topic.format.topic}": update cannot store the function's result: ${describeIssue({ path, message })}.`
    return new VltavaError('INVALID_VALUE', detail)
  }
}
