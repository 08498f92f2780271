// Finds out where each part of an update's result came from, and so which stored data the result lacks (ADR 103).
// A record stores a schema's "input". The function of `topic.update()` gets the schema's "output", which lacks unknown fields, and has
// defaults and transforms applied. `MergeBase` pairs each part of that output with its input before the function runs. `Merge` then
// compares the function's result with it, and lists the untouched places, where the stored input should be put back.
// Both assume that input and output correspond field by field. A schema need not keep to that, so merge-choice.ts tests each merge by
// decoding it.
//
// For example, the input is `{ n: '1', old: true }`, and the schema parses `n`, does not know `old`, and has a default for `tags`. The
// function gets `{ n: 1, tags: [] }`. If it changes nothing, there are three untouched places: `n` (`input`), `old` (`unknown`) and `tags`
// (`default`).
//
// A *fingerprint* is a text that is the same for equal values. A `JsonNumber` is a stored number that is kept as text, because a JavaScript
// number would round it.
import { groupBy } from '../../../base/group-by.ts'
import {
  fingerprint,
  hasToJson,
  isFullyVisible,
  isInstance,
  isRecord,
  isSameValue,
  JsonNumber,
  ownValue,
} from '../codecs/value-fingerprint.ts'
import type { Path } from '../codecs/value-paths.ts'

/** A part of the schema's output as it was before the function ran, and what is stored in its place. */
interface Part {
  /** The part's input. It is undefined for a default, a computed field, or a part whose input is unknown. */
  readonly stored: unknown
  /** What the function got. The function may have modified it since, so use only its identity, and `fingerprint` for its contents. */
  readonly output: unknown
  readonly fingerprint: string
  /**
   * The name of the part's field, with the `id` of the object that has the field. Unlike a path, this is the same in a copy of that object.
   */
  readonly place: string
  /** Whether the input does not correspond to the output field by field or index by index, so that only the whole input can be put back. */
  readonly isOpaque: boolean
  /** Whether this part lies inside an opaque one. */
  readonly isInner: boolean
  readonly fields?: ReadonlyMap<string, Part>
  readonly items?: readonly Part[]
}

/** A place that the function has not changed, and where its result differs from what is stored. */
export interface Untouched {
  /**
   * - `unknown`: a stored field that the schema drops, so the function never saw it.
   * - `input`: a stored value that the schema transforms.
   * - `default`: a value that is not stored, and that only the schema supplies.
   */
  readonly kind: 'unknown' | 'input' | 'default'
  /** The path within the function's result. */
  readonly path: Path
  readonly stored: unknown
  readonly returned: unknown
  /**
   * Whether it is only a guess that the function left this place alone.
   * - For `unknown`: the object that would get the field is not the same object that the function got.
   * - For `input`: the input is taken from a removed object that had the same output.
   * - For `default`: the value is inside an opaque part, or equals the default of a removed object.
   */
  readonly isGuess: boolean
}

export class MergeBase {
  readonly parts: Part[] = []
  /** Finds the objects that the function has moved. */
  readonly partsByOutput = new Map<unknown, Part>()
  readonly root: Part

  constructor(stored: unknown, output: unknown) {
    this.root = this.#toPart(stored, output, '', false)
  }

  #toPart(stored: unknown, output: unknown, place: string, isInner: boolean): Part {
    const byId = Array.isArray(stored) && Array.isArray(output) ? storedItemsById(stored, output) : []
    const isOpaque =
      Array.isArray(stored) && Array.isArray(output)
        ? stored.length !== output.length || byId.some((item, i) => item !== stored[i])
        : !isRecord(stored) || !isRecord(output)
    let part: Part = { stored, output, place, isOpaque, isInner, fingerprint: fingerprint(output) }
    const toChild = (key: string | number, childPlace: string): Part => {
      const input = isOpaque ? (typeof key === 'number' ? byId[key] : undefined) : ownValue(stored, key)
      return this.#toPart(input, ownValue(output, key), childPlace, isInner || isOpaque)
    }
    // No stored value limits the depth of an opaque part, which may have a cycle.
    if (isRecord(output) && (!isOpaque || isFullyVisible(output)))
      part = {
        ...part,
        fields: new Map(Object.keys(output).map((key) => [key, toChild(key, placeOf(output, key))])),
      }
    else if (Array.isArray(output) && (!isOpaque || isFullyVisible(output)))
      part = { ...part, items: Array.from(output.keys(), (i) => toChild(i, `${place}[]`)) }
    if (typeof output === 'object' && output !== null && stored !== undefined)
      this.partsByOutput.set(output, part)
    this.parts.push(part)
    return part
  }
}

/** The comparison of a function's result with what the function got. */
export class Merge {
  readonly untouched: Untouched[] = []
  /**
   * Places where it is unclear whether the function has returned an input or an output of the schema: changed values that the schema
   * transforms or reshapes, and copies of its outputs.
   */
  readonly transformed: { readonly path: Path; readonly isCollection: boolean }[] = []
  /** A new object that may be the copy of a removed one, whose unknown fields it lacks. */
  readonly possibleCopy: Path | undefined
  /** The parts that have no origin in what the function got. */
  readonly added: { readonly value: unknown; readonly path: Path; readonly place: string }[] = []
  readonly #base: MergeBase
  readonly #found = new Set<Part>()

  constructor(base: MergeBase, result: unknown) {
    this.#base = base
    this.#compare(base.root, result, [], '')
    const removed = base.parts.filter((part) => !this.#found.has(part))
    this.#guessInputs(removed.filter((part) => isTransformed(part) || part.stored === undefined))
    const outputs = new Set(base.parts.filter(isTransformed).map((part) => part.fingerprint))
    for (const { value, path } of this.added)
      if (typeof value !== 'object' && outputs.has(fingerprint(value)))
        this.transformed.push({ path, isCollection: false })
    this.possibleCopy = this.#findPossibleCopy(removed.filter(hasUnknownFields))
  }

  /**
   * Compares a value of the result with the part that it came from: the part with the same identity, or else the one at its path
   * (`inPlace`). Then it compares the value's items or fields.
   */
  #compare(inPlace: Part | undefined, value: unknown, path: Path, place: string): void {
    const part = inPlace?.output === value ? inPlace : (this.#base.partsByOutput.get(value) ?? inPlace)
    if (part === undefined) this.added.push({ value, path, place })
    else this.#found.add(part)
    if (part?.isOpaque) {
      if (part.fingerprint === fingerprint(value)) {
        this.#passOn(part, value, path)
        return
      }
      if (part.isInner && part.stored === undefined) this.added.push({ value, path, place })
      if (isTransformed(part) && mayBeOutput(part, value))
        this.transformed.push({ path, isCollection: typeof value === 'object' })
    }
    if (Array.isArray(value)) {
      const matches = this.#matchItems(part?.items ?? [], value)
      for (const [i, item] of value.entries()) this.#compare(matches[i], item, [...path, i], `${place}[]`)
    } else if (isRecord(value) && (part?.fields !== undefined || !isInstance(value)))
      this.#compareFields(part, value, path)
    else if (hasToJson(value) && part?.fields !== undefined) this.#compare(part, value.toJSON(), path, place)
  }

  /** Records that the function has returned an opaque part unchanged. */
  #passOn(part: Part, returned: unknown, path: Path): void {
    const { stored, isInner } = part
    if (stored !== undefined && !isSameValue(stored, returned))
      this.untouched.push({ kind: 'input', path, stored, returned, isGuess: false })
    else if (returned !== undefined && (stored === undefined || isInner))
      this.untouched.push({ kind: 'default', path, stored: undefined, returned, isGuess: isInner })
    const within = new Set([part])
    for (const one of within) {
      this.#found.add(one)
      for (const child of one.fields?.values() ?? one.items ?? []) within.add(child)
    }
  }

  #compareFields(part: Part | undefined, value: Readonly<Record<string, unknown>>, path: Path): void {
    const stored = part?.fields === undefined || part.isOpaque ? {} : (part.stored as typeof value)
    for (const key of Object.keys({ ...stored, ...value })) {
      const field = part?.fields?.get(key)
      if (field !== undefined || Object.hasOwn(value, key))
        this.#compare(field, ownValue(value, key), [...path, key], placeOf(value, key))
      else {
        const isGuess = part?.output !== value
        this.untouched.push({
          kind: 'unknown',
          path: [...path, key],
          stored: stored[key],
          returned: undefined,
          isGuess,
        })
      }
    }
  }

  /** An item is recognized by its identity, its contents or its `id`. Its index alone proves nothing: another item may have replaced it. */
  #matchItems(parts: readonly Part[], values: readonly unknown[]): (Part | undefined)[] {
    // Equal outputs in a tuple come from different schemas. Equal JSON numbers may have different digits, and may have swapped.
    const inPlace = (item: unknown, i: number): Part | undefined =>
      parts.length === values.length && parts[i]!.output === item && !(parts[i]!.stored instanceof JsonNumber)
        ? parts[i]
        : undefined
    const matches = values.map((item, i) => this.#base.partsByOutput.get(item) ?? inPlace(item, i))
    const unmatched = new Set(parts)
    for (const part of matches) if (part !== undefined) unmatched.delete(part)
    for (const [ofPart, ofItem] of unmatched.size === 0 ? [] : ITEM_LABELS) {
      const items = groupBy(values.keys(), (i) => (matches[i] === undefined ? ofItem(values[i]) : undefined))
      for (const [label, alike] of groupBy(unmatched, ofPart)) {
        const indexes = items.get(label) ?? []
        if (label === undefined || (indexes.length !== alike.length && !areStoredAlike(alike))) continue
        for (const [n, i] of indexes.slice(0, alike.length).entries()) {
          matches[i] = alike[n]
          unmatched.delete(alike[n]!)
        }
      }
    }
    return matches
  }

  /**
   * A changed copy of an item looks like one item removed and another added. Its unchanged fields must not be transformed a second time, so
   * each one that equals the field of a removed item gets that field's input.
   */
  #guessInputs(removed: readonly Part[]): void {
    if (removed.length === 0) return
    const inputs = new Map<string, unknown>()
    for (const [label, alike] of groupBy(removed, (part) => `${part.place}=${part.fingerprint}`))
      if (!(alike[0]!.stored instanceof JsonNumber) || areStoredAlike(alike))
        inputs.set(label, alike[0]!.stored)
    for (const { value, path, place } of this.added) {
      const label = isRecord(value) || Array.isArray(value) ? '' : `${place}=${fingerprint(value)}`
      if (value === undefined || !inputs.has(label)) continue
      const stored = inputs.get(label)
      const kind = stored === undefined ? 'default' : 'input'
      this.untouched.push({ kind, path, stored, returned: value, isGuess: true })
    }
  }

  /** Finds an added object that may be a copy of a removed one: it shares the name of a field with one, and has no different `id`. */
  #findPossibleCopy(removed: readonly Part[]): Path | undefined {
    const names = new Set(removed.flatMap(({ fields }) => [...fields!.keys()]))
    const ids = new Set(removed.map(idOf))
    return this.added.find(({ value }) => {
      if (!isRecord(value) || !Object.keys(value).some((key) => names.has(key))) return false
      return value['id'] === undefined || ids.has(undefined) || ids.has(fingerprint(value['id']))
    })?.path
  }
}

/** The ways to match an item with a part, in the order in which they are tried: by equal output, by equal input, and by `id`. */
const ITEM_LABELS: readonly (readonly [(part: Part) => string | undefined, (item: unknown) => string])[] = [
  [(part) => part.fingerprint, (item) => fingerprint(item)],
  [(part) => fingerprint(part.stored), (item) => fingerprint(item)],
  [idOf, (item) => fingerprint(ownValue(item, 'id'))],
]

function idOf({ stored, fields }: Part): string | undefined {
  return (ownValue(stored, 'id') ?? null) === null ? undefined : fields?.get('id')?.fingerprint
}

function placeOf(record: Readonly<Record<string, unknown>>, key: string): string {
  return `${fingerprint(record['id'])}.${key}`
}

function areStoredAlike(parts: readonly Part[]): boolean {
  return parts.every(({ stored }) => isSameValue(stored, parts[0]!.stored))
}

/** For each item of the output, the only stored item with its `id`. Empty if one has none, as when the schema transforms ids. */
function storedItemsById(stored: readonly unknown[], output: readonly unknown[]): unknown[] {
  const byId = groupBy(stored, (item) => ownValue(item, 'id') ?? null)
  byId.delete(null)
  const matches = output.map((item) => byId.get(ownValue(item, 'id') ?? null) ?? [])
  return matches.every((alike) => alike.length === 1) ? matches.map(([item]) => item) : []
}

function isTransformed(part: Part): boolean {
  return part.isOpaque && part.stored !== undefined && fingerprint(part.stored) !== part.fingerprint
}

function hasUnknownFields({ stored, fields, isOpaque }: Part): boolean {
  return !isOpaque && fields !== undefined && Object.keys(stored as object).some((key) => !fields.has(key))
}

/** Whether a changed value of a transformed part may be in the form of the schema's output, which the schema would transform again. */
function mayBeOutput({ stored, output }: Part, value: unknown): boolean {
  if (value === null || stored instanceof JsonNumber || isSameValue(stored, value)) return false
  if (typeof value !== 'object') return typeof value === typeof output
  return Array.isArray(stored) ? Array.isArray(output) || stored.some(isRecord) : isRecord(stored)
}
