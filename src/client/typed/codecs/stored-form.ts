// Makes the codec of a typed topic's values store what input-search.ts finds. That search costs further validations, so it is skipped
// where its result is known: if the output has the same contents as the input, apart from conversions and new names that the search
// has met before.
import type { Clock } from '../../../base/clock.ts'
import { definitionOf } from './codec-definition.ts'
import type { AnyCodec } from './contextual-codec.ts'
import { placesOf } from './field-effects.ts'
import { type Sending, searchParts, tryCandidate } from './input-search.ts'
import { checkLosses, valueAt } from './loss-probe.ts'
import { isMasked, isParsed } from './masking.ts'
import { runTrials, type Trials } from './schema-trial.ts'
import { type Store, withSchema } from './standard-schema.ts'
import type { TopicFormat } from './topic-codecs.ts'
import { differences, isOpaque, isRecord, isSameLeaf, ownValue, type Path } from './value-paths.ts'

/** The most places that a codec remembers, the most conversions in each, and the longest input of one. */
const REMEMBERED_MAX = 256

/** A place in the values of a schema. The items of an array share the place of the array. */
interface Place {
  readonly fields: Map<string, Place>
  /** The kinds of conversion for which the search has stored the input here. */
  readonly conversions: Set<string | number>
  /** The name under which the output had this field when the search last stored it under its old name. */
  newName?: string | undefined
}

type Encoded = string | Uint8Array
type Fields = Readonly<Record<string, unknown>>

export function withStoredForm(topicFormat: TopicFormat, clock: Clock): TopicFormat {
  const definition = definitionOf(topicFormat.value)
  if (definition?.schema === undefined) return topicFormat
  const root = newPlace()
  const steady = new Set<string>()
  let placesCount = 0
  const placeAt = (path: Path): Place | undefined => {
    let place = root
    for (const step of path) {
      if (typeof step === 'number') continue
      if (!place.fields.has(step)) {
        if (++placesCount > REMEMBERED_MAX) return undefined
        place.fields.set(step, newPlace())
      }
      place = place.fields.get(step)!
    }
    return place
  }
  const remember = ({ format, encoded, input, output }: Sending<Encoded>, stored: Encoded): void => {
    const parsed = format.parse(stored)
    for (const { path, before, after } of differences(input, output)) {
      const conversion = valueAt(parsed, path) === before ? conversionOf(before, after) : null
      const known = conversion === null ? undefined : placeAt(path)?.conversions
      if (known !== undefined && known.size < REMEMBERED_MAX) known.add(conversion!)
      if (stored !== encoded || after !== undefined || path.length === 0) continue
      const [from, to] = [input, output].map((one) => valueAt(one, path.slice(0, -1))) as [Fields, Fields]
      const [name, rival] = Object.keys(to).filter(
        (key) => !(key in from) && isKnown(before, to[key], undefined),
      )
      // Equal values do not tell which field went where, and one new name must never vouch for two fields.
      const place = name === undefined || rival !== undefined ? undefined : placeAt(path)
      if (place === undefined) continue
      for (const sibling of placeAt(path.slice(0, -1))!.fields.values())
        if (sibling.newName === name) sibling.newName = undefined
      place.newName = name
    }
  }
  function* search(sending: Sending<Encoded>): Trials<Encoded> {
    const found = yield* tryCandidate(sending, withKnownInputs(sending.input, sending.output, root))
    if (found !== null && found !== sending.encoded) return found
    const stored = found ?? (yield* searchParts(sending, steady))
    remember(sending, stored)
    return stored
  }
  const store: Store<Encoded> = (format, encoded, input, output, read) =>
    isKnown(input, output, root)
      ? encoded
      : runTrials(search({ format, encoded, input, output, nowMs: clock.wallMs() }), read)
  return {
    ...topicFormat,
    value: withSchema(definition.format, definition.schema, checkLosses, store) as AnyCodec,
  }
}

/** Whether the input can be stored as it is. It runs for every record, so it allocates nothing. */
function isKnown(input: unknown, output: unknown, place: Place | undefined): boolean {
  if (input === output) return true
  if (typeof input !== 'object') return place?.conversions.has(conversionOf(input, output)!) === true
  if (input === null || typeof output !== 'object' || output === null) return false
  if (Array.isArray(input)) {
    if (!Array.isArray(output) || input.length !== output.length) return false
    for (let i = 0; i < input.length; i++) if (!isKnown(input[i], output[i], place)) return false
    return true
  }
  if (isTime(input) || ArrayBuffer.isView(input)) return isSameLeaf(input, output)
  let surplus = 0
  for (const key in input) {
    const field = (input as Fields)[key]
    const result = (output as Fields)[key]
    if (field !== result) {
      const inner = place?.fields.get(key)
      const name = result === undefined ? inner?.newName : undefined
      if (
        name === undefined
          ? !isKnown(field, result, inner)
          : name in input || !isKnown(field, (output as Fields)[name], undefined)
      )
        return false
    }
    surplus--
  }
  for (const key in output) if ((output as Fields)[key] !== undefined) surplus++
  return surplus === 0
}

/** The output, with the input in the places where the search has stored that before. */
function withKnownInputs(input: unknown, output: unknown, place: Place): unknown {
  if (typeof input !== 'object') return place.conversions.has(conversionOf(input, output)!) ? input : output
  if (Array.isArray(input) && Array.isArray(output) && input.length === output.length)
    return output.map((item, i) => withKnownInputs(input[i], item, place))
  if (place.fields.size === 0 || !isRecord(output) || isOpaque(output)) return output
  const copy: Record<string, unknown> = { ...output }
  for (const key in copy) {
    const inner = place.fields.get(key)
    if (inner !== undefined) copy[key] = withKnownInputs(ownValue(input, key), copy[key], inner)
  }
  return copy
}

/**
 * Names the kind of a conversion, or returns null if it must be searched each time. An output that may leave out some of its input, as a
 * masked text or a mapped enum does, is known only for the same input. A number or a time is parsed alike from any digits.
 */
function conversionOf(input: unknown, output: unknown): string | number | null {
  if (input === undefined || typeof input === 'object' || output === undefined || output === null) return null
  if (typeof input !== 'string' ? typeof output === 'number' : Number(input) === output) return typeof input
  if (typeof input === 'string') {
    if (typeof output === 'string' && input !== '' && output.includes(input)) return 'longer'
    // The length tells one spelling of a time from another.
    if (isTime(output) && new Date(input).getTime() === output.getTime()) return input.length
    if (/^\s*[[{]/.test(input)) return null
  }
  if (!isMasked(input, placesOf(output))) return 'shown'
  const text = `${input as string | number | boolean}`
  return text.length > REMEMBERED_MAX ? null : `=${isParsed(output) ? text.replace(/\d/g, '0') : text}`
}

/** Faster than `isDate`, which matters because it runs for every object of a record. */
function isTime(value: NonNullable<unknown>): value is Date {
  return typeof (value as Partial<Date>).getTime === 'function'
}

function newPlace(): Place {
  return { fields: new Map(), conversions: new Set() }
}
