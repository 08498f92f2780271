// Finds the fields of a value that its schema hides from readers. That a field is missing from the output proves nothing, because a
// transform may have renamed or converted it.
import { groupBy } from '../../../base/group-by.ts'
import { isDate } from '../../../base/type-checks.ts'
import { valueAt } from './loss-probe.ts'
import { readStored, type Trials } from './schema-trial.ts'
import type { Format } from './value-check.ts'
import {
  type Difference,
  differences,
  isOpaque,
  isRecord,
  isWithin,
  type Leaf,
  leavesOf,
  type Path,
  withValues,
} from './value-paths.ts'

/** The most field names that get trials of their own. Each costs validations of the whole value, so further names share theirs. */
const NAMES_MAX = 64

export interface HiddenFields {
  /** Readers get the same without these. */
  readonly needless: readonly Path[]
  /** The schema needs these, and then drops their contents. */
  readonly required: readonly Path[]
}

/** `encoded` must be valid for the schema. */
export function* findHiddenFields<Encoded>(format: Format<Encoded>, encoded: Encoded): Trials<HiddenFields> {
  const watched = format.parse(encoded)
  const findUnread = watchFields(watched)
  const result = yield watched
  const stored = format.parse(encoded)
  // A schema that has just accepted a value may refuse it now, as with an async check. Then nothing is known about any field.
  if (result.issues) return { needless: [], required: [[]] }
  const output = result.value
  // This calls the getters of objects that the schema has passed on unread, as `z.unknown()` does.
  leavesOf(output)
  const needless = findUnread()
  const rest = without(stored, needless)
  const changes = differences(rest, output)
  // What the private fields of an instance hold cannot be seen, so the fields that it was made from count as passed on.
  const isPrivate = ({ path }: Leaf): boolean =>
    path.some((_, i) => isPrivateOnly(valueAt(output, path.slice(0, i))))
  const suspects = suspectsAmong(changes).filter((leaf) => !isPrivate(leaf))
  if (suspects.length === 0) return { needless, required: [] }

  // Generated fields differ in every trial, so they tell nothing.
  const again = yield format.parse(encoded)
  const isGenerated = isWithin(again.issues ? [] : differences(output, again.value))
  function* effectOf(leaves: readonly Leaf[]): Trials<'none' | 'changed' | 'refused'> {
    const trial = yield* readStored(format, withValues(rest, leaves))
    if (trial.issues) return 'refused'
    return differences(output, trial.value).every(isGenerated) ? 'none' : 'changed'
  }
  const words = new Set(
    changes.flatMap(({ after }) => leavesOf(after)).flatMap(({ value }) => wordsOf(value)),
  )
  const required: Path[] = []
  for (const leaves of byName(suspects)) {
    const effect = yield* effectOf(leaves.map(({ path, value }) => ({ path, value: altered(value) })))
    // A field that allows no other value, such as the tag of a union, holds no data of its own.
    if (effect === 'refused') continue
    // A text that only influences the output, as a password does its hash, is as hidden as one that is dropped.
    const isShown = ({ value }: Leaf): boolean =>
      typeof value !== 'string' || isConverted(value) || wordsOf(value).every((word) => words.has(word))
    if (effect === 'changed' && leaves.every(isShown)) continue
    const isNeedless = (yield* effectOf(leaves.map(({ path }) => ({ path, value: undefined })))) === 'none'
    for (const { path } of leaves) (isNeedless ? needless : required).push(path)
  }
  return { needless, required }
}

export function without(value: unknown, paths: readonly Path[]): unknown {
  return withValues(
    value,
    paths.map((path) => ({ path, value: undefined })),
  )
}

/** Puts a getter on every field, and returns a function that lists the outermost fields whose getter was not called. */
function watchFields(root: unknown): () => Path[] {
  const unread = new Set<Path>()
  const watch = (value: unknown, path: Path): void => {
    if (Array.isArray(value)) for (const [i, item] of value.entries()) watch(item, [...path, i])
    if (!isRecord(value)) return
    for (const key of Object.keys(value)) {
      const fieldPath = [...path, key]
      let field = value[key]
      unread.add(fieldPath)
      Object.defineProperty(value, key, {
        get: () => {
          if (unread.delete(fieldPath)) watch(field, fieldPath)
          return field
        },
        set: (next: unknown) => {
          field = next
        },
      })
    }
  }
  watch(root, [])
  return () => [...unread]
}

/** The leaves that the output has neither in their own place, converted or not, nor unchanged in a new one. */
function suspectsAmong(changes: readonly Difference[]): Leaf[] {
  const moved = new Set(changes.flatMap(({ after }) => leavesOf(after)).map(({ value }) => identityOf(value)))
  return changes
    .filter(({ before, after }) => after === undefined || Array.isArray(before) || isRecord(before))
    .flatMap(({ path, before }) => leavesOf(before, path))
    .filter(({ value }) => value !== null && value !== undefined && !moved.has(identityOf(value)))
}

function isPrivateOnly(value: unknown): boolean {
  return isOpaque(value) && Object.keys(value as object).length === 0
}

function identityOf(value: unknown): unknown {
  return isDate(value) ? value.toJSON() : value
}

/** The same field of many array items usually has the same schema, so one trial serves them all. */
function byName(leaves: readonly Leaf[]): Leaf[][] {
  const groups = [
    ...groupBy(leaves, ({ path }) => path.findLast((step) => typeof step === 'string')).values(),
  ]
  return groups.length > NAMES_MAX ? [...groups.slice(0, NAMES_MAX), groups.slice(NAMES_MAX).flat()] : groups
}

/** Another value that is likely to have a valid format too. */
function altered(value: unknown): unknown {
  if (typeof value === 'number') return value > 1 ? value - 1 : value + 1
  if (typeof value === 'bigint') return value + 1n
  if (typeof value === 'boolean') return !value
  if (isDate(value)) return new Date(value.getTime() + 86_400_000)
  if (typeof value !== 'string') return (value as Uint8Array).map((byte) => byte ^ 1)
  const other = value.replace(/[\p{L}\d]/u, (first) =>
    /\d/.test(first) ? (first === '1' ? '2' : '1') : first.toLowerCase() === 'a' ? 'b' : 'a',
  )
  return other === value ? `${value}a` : other
}

/** Whether the text is a number or a time, whose spelling the output need not keep. */
function isConverted(text: string): boolean {
  return /^[-+\d][-+\d.:TZ ]*$/.test(text)
}

function wordsOf(value: unknown): string[] {
  return (
    String(value)
      .toLowerCase()
      .match(/[\p{L}\d]+/gu) ?? []
  )
}
