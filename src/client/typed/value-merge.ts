// A three-way merge for `update`: applies to the stored value what a function has changed in the schema's output (ADR 103).
// It assumes that input and output correspond field by field. A schema need not keep to that, so update-value.ts checks the result.
import { groupBy } from '../../base/group-by.ts'
import { fingerprint, hasToJson, isInstance, isRecord, isSameValue, ownValue } from './value-fingerprint.ts'

export type Path = (string | number)[]

/** A part of the schema's output as it was before the function ran, and what is stored in its place. */
interface Part {
  /** undefined for a default or a computed field. */
  readonly stored: unknown
  /** Only its identity is still valid. */
  readonly output: unknown
  readonly fingerprint: string
  /** Whether storing the output would drop or alter something that is stored. */
  readonly isLossy: boolean
  readonly fields?: ReadonlyMap<string, Part>
  readonly items?: readonly Part[]
}

/** What an unchanged part becomes: what is stored; the same, but the output where nothing is stored; or always the output. */
export type MergeMode = 'stored' | 'with-defaults' | 'output'

export class MergeBase {
  readonly root: Part
  /** Finds the objects that the function has moved. */
  readonly partsByOutput = new Map<unknown, Part>()

  constructor(stored: unknown, output: unknown) {
    this.root = this.#toPart(stored, output)
  }

  #toPart(stored: unknown, output: unknown): Part {
    const part = { stored, output, fingerprint: fingerprint(output), ...this.#compare(stored, output) }
    if (typeof output === 'object' && output !== null && stored !== undefined)
      this.partsByOutput.set(output, part)
    return part
  }

  #compare(stored: unknown, output: unknown): Pick<Part, 'isLossy' | 'fields' | 'items'> {
    if (isRecord(stored) && isRecord(output)) {
      const fields = new Map(
        Object.keys(output).map((key) => [key, this.#toPart(ownValue(stored, key), output[key])]),
      )
      return { fields, isLossy: Object.keys(stored).some((key) => fields.get(key)?.isLossy ?? true) }
    }
    if (Array.isArray(stored) && Array.isArray(output) && stored.length === output.length) {
      const items = stored.map((item, i) => this.#toPart(item, output[i]))
      return { items, isLossy: items.some(({ isLossy }) => isLossy) }
    }
    const isStoredAsIs = isSameValue(stored, output) || (hasToJson(output) && output.toJSON() === stored)
    return { isLossy: stored !== undefined && !isStoredAsIs }
  }
}

/** One merge, with what it has found. The paths are those of the function's result. */
export class Merge {
  readonly unchanged: Path[] = []
  /** Stored fields that the output lacks, and that were carried over. */
  readonly hidden: Path[] = []
  /** Where an output takes the place of a different stored value, although the function may not have changed it. */
  readonly overwritten: Path[] = []
  /** Changed values whose type does not show whether they are an input or an output. */
  readonly retransformed: Path[] = []
  /** Changed collections that the schema has reshaped, so that their items cannot be compared. */
  readonly reshaped: Path[] = []
  /** Items that may be new, or copies of an item with hidden contents. */
  readonly ambiguous: Path[] = []
  readonly #base: MergeBase
  readonly #mode: MergeMode
  readonly #usedParts = new Set<Part>()
  readonly #newObjects: { readonly value: object; readonly path: Path }[] = []

  constructor(base: MergeBase, mode: MergeMode) {
    this.#base = base
    this.#mode = mode
  }

  /** Returns the value to store. The objects that have hidden fields are new, so the caller may modify them. */
  run(next: unknown): unknown {
    return this.#merge(this.#base.root, next, [])
  }

  /** After `run`: a new object that has the fields of one which was removed elsewhere, and would lack something as its copy. */
  findMovedCopy(): Path | undefined {
    const gone = [...this.#base.partsByOutput.values()].filter(
      (part) => part.isLossy && part.fields !== undefined && !this.#usedParts.has(part),
    )
    return this.#newObjects.find(({ value, path }) => {
      const alike = gone.filter(({ fields }) => [...fields!.keys()].every((key) => Object.hasOwn(value, key)))
      const trial = new Merge(this.#base, 'output')
      trial.#checkNewItem(alike, value, path)
      return trial.ambiguous.length + trial.overwritten.length > 0
    })?.path
  }

  #merge(inPlace: Part | undefined, next: unknown, path: Path): unknown {
    const part = inPlace?.output === next ? inPlace : (this.#base.partsByOutput.get(next) ?? inPlace)
    if (part !== undefined && part.fields === undefined && part.items === undefined) {
      if (part.fingerprint === fingerprint(next)) return this.#keep(part, next, path)
      if (part.isLossy && !isSameValue(part.stored, next)) this.#noteChange(part, next, path)
    }
    if (Array.isArray(next)) return this.#mergeItems(part?.items ?? [], next, path)
    if (isRecord(next) && (part?.fields !== undefined || !isInstance(next)))
      return this.#mergeFields(part, next, path)
    if (hasToJson(next) && part?.fields !== undefined) return this.#merge(part, next.toJSON(), path)
    return next
  }

  #keep({ stored, isLossy }: Part, next: unknown, path: Path): unknown {
    this.unchanged.push(path)
    if (this.#mode === 'stored' || (this.#mode === 'with-defaults' && stored !== undefined)) return stored
    if (isLossy) this.overwritten.push(path)
    return next
  }

  #noteChange({ stored, output }: Part, next: unknown, path: Path): void {
    if (typeof next !== 'object') {
      if (typeof next === typeof output) this.retransformed.push(path)
    } else if (next !== null) {
      const mayHideData = Array.isArray(stored)
        ? Array.isArray(output) || stored.some(isRecord)
        : isRecord(stored)
      if (mayHideData) this.reshaped.push(path)
    }
  }

  #mergeFields(part: Part | undefined, next: Readonly<Record<string, unknown>>, path: Path): unknown {
    if (part === undefined) this.#newObjects.push({ value: next, path })
    else this.#usedParts.add(part)
    const stored = part?.fields === undefined ? {} : (part.stored as typeof next)
    const entries = [...new Set([...Object.keys(stored), ...Object.keys(next)])].map((key) => {
      const field = part?.fields?.get(key)
      if (field !== undefined || Object.hasOwn(next, key))
        return [key, this.#merge(field, ownValue(next, key), [...path, key])] as const
      this.hidden.push([...path, key])
      return [key, stored[key]] as const
    })
    const isMethod = (value: unknown): boolean => typeof value === 'function' && isInstance(next)
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined && !isMethod(value)))
  }

  /** An item is recognized by its identity, its contents or its `id`. Its index proves nothing: another item may have replaced it. */
  #mergeItems(parts: readonly Part[], next: readonly unknown[], path: Path): unknown[] {
    const matches = next.map((item) => this.#base.partsByOutput.get(item))
    const unmatched = new Set(parts)
    for (const part of matches) if (part !== undefined) unmatched.delete(part)
    for (const [ofPart, ofItem] of ITEM_LABELS) {
      const items = groupBy(next.keys(), (i) => (matches[i] === undefined ? ofItem(next[i]) : undefined))
      for (const [label, alike] of groupBy(unmatched, ofPart)) {
        if (label === undefined) continue
        const indexes = items.get(label) ?? []
        if (
          indexes.length !== alike.length &&
          alike.some(({ stored }) => !isSameValue(stored, alike[0]!.stored))
        )
          continue
        for (const [n, i] of indexes.slice(0, alike.length).entries()) {
          matches[i] = alike[n]
          unmatched.delete(alike[n]!)
        }
      }
    }
    const lossy = [...unmatched].filter(({ isLossy }) => isLossy)
    return next.map((item, i) => {
      if (matches[i] === undefined) this.#checkNewItem(lossy, item, [...path, i])
      return this.#merge(matches[i], item, [...path, i])
    })
  }

  /** Finds what would be lost if the item were a changed copy of one that has gone. */
  #checkNewItem(gone: readonly Part[], item: unknown, path: Path): void {
    const hasId = ownValue(item, 'id') !== undefined
    for (const part of gone) {
      const id = part.fields?.get('id')
      if (hasId && id?.isLossy === false && id.fingerprint !== fingerprint(ownValue(item, 'id'))) continue
      const trial = new Merge(this.#base, 'output')
      trial.#merge(part, item, path)
      if (trial.hidden.length > 0 || trial.ambiguous.length > 0) this.ambiguous.push(path)
      if (this.ambiguous.length > 0) return
      for (const one of trial.overwritten) this.overwritten.push(one)
    }
  }
}

const ITEM_LABELS: readonly (readonly [(part: Part) => string | undefined, (item: unknown) => string])[] = [
  [(part) => part.fingerprint, (item) => fingerprint(item)],
  [(part) => fingerprint(part.stored), (item) => fingerprint(item)],
  [
    (part) =>
      (ownValue(part.stored, 'id') ?? null) === null ? undefined : part.fields?.get('id')?.fingerprint,
    (item) => fingerprint(ownValue(item, 'id')),
  ],
]
