// Finds out where each part of an update's result came from, and so which stored data the result lacks (ADR 103).
// It assumes that input and output correspond field by field. A schema need not keep to that, so merge-choice.ts reads each merge back.
import { groupBy } from '../../base/group-by.ts'
import {
  fingerprint,
  hasToJson,
  isInstance,
  isRecord,
  isSameValue,
  JsonNumber,
  ownValue,
} from './value-fingerprint.ts'
import type { Path } from './value-paths.ts'

/** A part of the schema's output as it was before the function ran, and what is stored in its place. */
interface Part {
  /** undefined for a default or a computed field. */
  readonly stored: unknown
  /** Only its identity is still valid. */
  readonly output: unknown
  readonly fingerprint: string
  /** The name of its field and the `id` beside it, which a copy of its object has too. */
  readonly place: string
  readonly fields?: ReadonlyMap<string, Part>
  readonly items?: readonly Part[]
}

/** A place that the function has not changed, and where its result differs from what is stored. */
export interface Untouched {
  /** A stored field that the function never saw; the input of a transform; or a value that only the schema supplies. */
  readonly kind: 'unknown' | 'input' | 'default'
  /** In the function's result. */
  readonly path: Path
  readonly stored: unknown
  readonly returned: unknown
  /** An unknown field's object is not the one that the function got, or an input is that of a removed object with the same output. */
  readonly isGuess: boolean
}

export class MergeBase {
  readonly parts: Part[] = []
  /** Finds the objects that the function has moved. */
  readonly partsByOutput = new Map<unknown, Part>()
  readonly root: Part

  constructor(stored: unknown, output: unknown) {
    this.root = this.#toPart(stored, output, '')
  }

  #toPart(stored: unknown, output: unknown, place: string): Part {
    let part: Part = { stored, output, place, fingerprint: fingerprint(output) }
    if (isRecord(stored) && isRecord(output)) {
      const toField = (key: string): Part =>
        this.#toPart(ownValue(stored, key), output[key], placeOf(output, key))
      part = { ...part, fields: new Map(Object.keys(output).map((key) => [key, toField(key)])) }
    } else if (Array.isArray(stored) && Array.isArray(output) && stored.length === output.length)
      part = { ...part, items: stored.map((item, i) => this.#toPart(item, output[i], `${place}[]`)) }
    if (typeof output === 'object' && output !== null && stored !== undefined)
      this.partsByOutput.set(output, part)
    this.parts.push(part)
    return part
  }
}

/** The comparison of a function's result with what the function got. */
export class Merge {
  readonly untouched: Untouched[] = []
  /** Changed values that the schema transforms or reshapes, and whose type does not show whether they are an input or an output. */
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
    this.#guessInputs(removed.filter(isTransformed))
    this.possibleCopy = this.#findPossibleCopy(removed.filter(hasUnknownFields))
  }

  #compare(inPlace: Part | undefined, value: unknown, path: Path, place: string): void {
    const part = inPlace?.output === value ? inPlace : (this.#base.partsByOutput.get(value) ?? inPlace)
    if (part === undefined) this.added.push({ value, path, place })
    else this.#found.add(part)
    if (part !== undefined && isLeaf(part)) {
      if (part.fingerprint === fingerprint(value)) {
        const kind = part.stored === undefined ? 'default' : 'input'
        if (!isSameValue(part.stored, value))
          this.untouched.push({ kind, path, stored: part.stored, returned: value, isGuess: false })
        return
      }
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

  #compareFields(part: Part | undefined, value: Readonly<Record<string, unknown>>, path: Path): void {
    const stored = part?.fields === undefined ? {} : (part.stored as typeof value)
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

  /** An item is recognized by its identity, its contents or its `id`. Its index proves nothing: another item may have replaced it. */
  #matchItems(parts: readonly Part[], values: readonly unknown[]): (Part | undefined)[] {
    const matches = values.map((item) => this.#base.partsByOutput.get(item))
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

  /** A changed copy of an item is not recognized, but its other fields must not be transformed a second time. */
  #guessInputs(removed: readonly Part[]): void {
    if (removed.length === 0) return
    const inputs = new Map<string, unknown>()
    for (const [label, alike] of groupBy(removed, (part) => `${part.place}=${part.fingerprint}`))
      if (!(alike[0]!.stored instanceof JsonNumber) || areStoredAlike(alike))
        inputs.set(label, alike[0]!.stored)
    for (const { value, path, place } of this.added) {
      const stored =
        isRecord(value) || Array.isArray(value) ? undefined : inputs.get(`${place}=${fingerprint(value)}`)
      if (stored !== undefined)
        this.untouched.push({ kind: 'input', path, stored, returned: value, isGuess: true })
    }
  }

  /** A copy shares the name of a field with its original, and does not have another `id`. */
  #findPossibleCopy(removed: readonly Part[]): Path | undefined {
    const names = new Set(removed.flatMap(({ fields }) => [...fields!.keys()]))
    const ids = new Set(removed.map(idOf))
    return this.added.find(({ value }) => {
      if (!isRecord(value) || !Object.keys(value).some((key) => names.has(key))) return false
      return value['id'] === undefined || ids.has(undefined) || ids.has(fingerprint(value['id']))
    })?.path
  }
}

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

function isLeaf({ fields, items }: Part): boolean {
  return fields === undefined && items === undefined
}

function isTransformed(part: Part): boolean {
  return isLeaf(part) && part.stored !== undefined && fingerprint(part.stored) !== part.fingerprint
}

function hasUnknownFields({ stored, fields }: Part): boolean {
  return fields !== undefined && Object.keys(stored as object).some((key) => !fields.has(key))
}

function mayBeOutput({ stored, output }: Part, value: unknown): boolean {
  if (value === null || stored instanceof JsonNumber || isSameValue(stored, value)) return false
  if (typeof value !== 'object') return typeof value === typeof output
  return Array.isArray(stored) ? Array.isArray(output) || stored.some(isRecord) : isRecord(stored)
}
