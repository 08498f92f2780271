// Encodes what the function of an `update` returns, so that what it did not change stays as it is stored (ADR 103).

import { isPromiseLike, type MaybeAsync } from '../../base/async/maybe-async.ts'
import { equalBytes } from '../../base/bytes.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ProducerRecord } from '../common/records.ts'
import { definitionOf } from './codec-definition.ts'
import { valueAt } from './loss-probe.ts'
import type { TypedRecord } from './record-decoder.ts'
import { encodeFields, type RecordOptions } from './record-encoder.ts'
import { describeIssue } from './standard-schema.ts'
import type { TopicKeys } from './topic-keys.ts'
import { isFullyVisible, isRecord, isSameValue, ownValue } from './value-fingerprint.ts'
import { Merge, MergeBase, type MergeMode, type Path } from './value-merge.ts'

const WARNING = 'update-may-change-fields'

/** Finding out whether the schema reads a hidden field costs a validation of the whole value. */
const PROBED_FIELDS_MAX = 256

const JSON_STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

/** A record, and the value that readers get from it. */
interface Candidate {
  readonly record: ProducerRecord
  readonly output: unknown
}

export class UpdateValue {
  readonly #topic: TopicKeys
  readonly #options: RecordOptions<unknown>
  /** null if the function sees exactly what is stored. */
  #base: MergeBase | null = null
  #storedJson: Uint8Array | null = null

  constructor(topic: TopicKeys, options: RecordOptions<unknown>) {
    this.#topic = topic
    this.#options = options
  }

  /** Call it before the function, which may modify the value. */
  remember(current: TypedRecord<unknown, unknown>): MaybeAsync<void> {
    const definition = definitionOf(this.#topic.format.value)
    if (definition === null) return this.#checkRoundTrip(current)
    if (definition.format.name === 'json') this.#storedJson = current.raw.value
    if (definition.schema === undefined) return
    const stored = definition.format.parse(current.raw.value!)
    if (!isSameValue(stored, current.value)) this.#base = new MergeBase(stored, current.value)
  }

  /** @throws VltavaError INVALID_VALUE, CODEC_UNAVAILABLE */
  encode(next: unknown): MaybeAsync<ProducerRecord> {
    const base = next === null || next === undefined ? null : this.#base
    const encoding = base === null ? this.#encode(next) : this.#merge(base, next)
    return isPromiseLike(encoding)
      ? encoding.then((record) => this.#requireExact(record))
      : this.#requireExact(encoding)
  }

  #requireExact(record: ProducerRecord): ProducerRecord {
    const rounded =
      this.#storedJson !== null && typeof record.value === 'string'
        ? findRoundedInteger(new TextDecoder().decode(this.#storedJson), record.value)
        : undefined
    if (rounded === undefined) return record
    throw this.#refusal(
      [],
      `it would round the stored number ${rounded}. Use a codec that keeps large integers`,
    )
  }

  /** Takes the merge that keeps the most and still reads back as the function meant it. */
  async #merge(base: MergeBase, next: unknown): Promise<ProducerRecord> {
    // An output may be no valid input only in parts that the merge replaces.
    const plain = await this.#tryValue(next)
    if (plain instanceof VltavaError && !isFullyVisible(next)) throw plain
    const expected = plain instanceof VltavaError ? next : plain.output
    for (const mode of ['stored', 'with-defaults', 'output'] satisfies MergeMode[]) {
      const merge = new Merge(base, mode)
      const value = merge.run(next)
      if (merge.ambiguous.length > 0) throw this.#refusal(merge.ambiguous[0]!, AMBIGUOUS_ITEM)
      if (mode === 'output' && !(await this.#dropConsumedFields(base, merge, value))) break
      const candidate = isSameValue(value, next) ? plain : await this.#tryValue(value)
      if (candidate instanceof VltavaError) continue
      const differs = (path: Path): boolean =>
        !isSameValue(valueAt(candidate.output, path), valueAt(next, path))
      const corrupted = merge.overwritten.find(differs)
      if (corrupted !== undefined) throw this.#refusal(corrupted, TRANSFORMED_TWICE)
      const intact = new Set(
        merge.unchanged.filter((path) => !differs(path)).map((path) => JSON.stringify(path)),
      )
      if (!isSameExcept(intact, candidate.output, expected, [])) continue
      this.#warn(merge.overwritten[0], "the schema's output replaces what was stored")
      this.#warn(merge.reshaped[0], 'the schema reshapes it, so what the schema leaves out of it is lost')
      this.#warn(
        merge.retransformed.find(differs),
        'the schema will transform the new value, so it must be an input',
      )
      this.#warn(
        merge.findMovedCopy(),
        'if this is a copy of a removed object, it has only what the schema made of that',
      )
      return candidate.record
    }
    throw plain instanceof VltavaError ? plain : this.#refusal([], NO_MERGE)
  }

  /**
   * A hidden field that the schema reads, as in a renaming, has reached the function in another form. The others are unknown to it.
   * @returns false if it cannot tell them apart
   */
  async #dropConsumedFields(
    { root: { stored } }: MergeBase,
    { hidden }: Merge,
    value: unknown,
  ): Promise<boolean> {
    const outputOf = async (input: unknown): Promise<unknown> => {
      const candidate = await this.#tryValue(input)
      return candidate instanceof VltavaError ? undefined : candidate.output
    }
    if (hidden.length === 0) return true
    const output = await outputOf(stored)
    if (hidden.length > PROBED_FIELDS_MAX || !isSameValue(output, await outputOf(stored))) return false
    for (const path of hidden) {
      // The function or the schema may have reordered an array, so its paths need not be those of the stored value.
      if (path.some((step) => typeof step === 'number') || valueAt(stored, path) === undefined) return false
      if (!isSameValue(output, await outputOf(without(stored, path))))
        Reflect.deleteProperty(valueAt(value, path.slice(0, -1)) as object, path.at(-1)!)
    }
    return true
  }

  /** Another codec is a black box. It may also differ for a good reason, such as encryption, so this only warns. */
  async #checkRoundTrip({ value, headers, raw }: TypedRecord<unknown, unknown>): Promise<void> {
    const { format, client } = this.#topic
    if (!client.context.warnings.isDue(WARNING, format.topic)) return
    try {
      if (equalBytes(this.#bytesOf(await encodeFields(format, value, { headers }, null, false)), raw.value!))
        return
    } catch (thrown) {
      if (!isInvalidValue(thrown)) throw thrown
    }
    this.#warn(
      [],
      'the codec does not encode the value to the bytes that it was decoded from, so what it leaves out is lost',
    )
  }

  async #tryValue(value: unknown): Promise<Candidate | VltavaError> {
    try {
      const record = await this.#encode(value)
      return { record, output: await this.#topic.format.value.decode(this.#bytesOf(record)) }
    } catch (thrown) {
      if (isInvalidValue(thrown)) return thrown
      throw thrown
    }
  }

  #encode(value: unknown): MaybeAsync<ProducerRecord> {
    return encodeFields(this.#topic.format, value, this.#options, null, true, 'update')
  }

  #bytesOf({ value }: ProducerRecord): Uint8Array {
    const { cpu } = this.#topic.client.context.environment
    return typeof value === 'string' ? cpu.encodeUtf8(value) : (value ?? new Uint8Array())
  }

  #warn(path: Path | undefined, message: string): void {
    if (path === undefined) return
    const detail = `update: ${describeIssue({ path, message })}. To replace a value as a whole, use get and append with ifVersion.`
    this.#topic.client.context.warnings.warn(WARNING, this.#topic.format.topic, detail)
  }

  #refusal(path: Path, message: string): VltavaError {
    const detail = `Topic "${this.#topic.format.topic}": update cannot keep what its function did not change: ${describeIssue({ path, message })}, or replace the whole value with append and ifVersion.`
    return new VltavaError('INVALID_VALUE', detail)
  }
}

const AMBIGUOUS_ITEM =
  'this item may be a copy of one that has fields which the schema does not know. Modify the item in place, give each item an "id", let the schema keep unknown fields'
const TRANSFORMED_TWICE =
  'the schema would transform it a second time. Return its input, modify items of arrays in place'
const NO_MERGE =
  'with the stored fields, the schema reads another value than the function returned. Let the schema keep unknown fields'

function isInvalidValue(thrown: unknown): thrown is VltavaError {
  return thrown instanceof VltavaError && thrown.code === 'INVALID_VALUE'
}

function without(value: unknown, [key, ...rest]: Path): unknown {
  return key === undefined ? undefined : { ...(value as object), [key]: without(ownValue(value, key), rest) }
}

function isSameExcept(ignored: ReadonlySet<string>, a: unknown, b: unknown, path: Path): boolean {
  if (ignored.has(JSON.stringify(path)) || isSameValue(a, b)) return true
  const isSameAt = (key: string | number): boolean =>
    isSameExcept(ignored, ownValue(a, key), ownValue(b, key), [...path, key])
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && [...a.keys()].every(isSameAt)
  return isRecord(a) && isRecord(b) && Object.keys({ ...a, ...b }).every(isSameAt)
}

/** Other languages write 64-bit integers, which `JSON.parse` rounds. */
function findRoundedInteger(stored: string, next: string): string | undefined {
  if (!/\d{16}/.test(stored)) return undefined
  const written = new Set(next.match(JSON_STRING_OR_NUMBER))
  return stored.match(JSON_STRING_OR_NUMBER)?.find((token) => {
    const rounded = String(Number(token))
    return /^-?\d{16,}$/.test(token) && rounded !== token && written.has(rounded)
  })
}
