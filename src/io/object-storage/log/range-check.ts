// Finds the missing and corrupt objects of a range, which is a partition's log in the object store: a tree of manifests with data objects
// as its leaves. The check bypasses the cache, which would hide a loss. Any other error is thrown: a store that is down, or that denies a
// request, says nothing about an object.
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { type ManifestEntry, type ManifestReference, rootOf } from '../../../core/object-storage/manifest.ts'
import { damagedObjectError } from '../../../core/object-storage/object-encoding.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  intersection,
  type OffsetRange,
  overlaps,
  unionOf,
} from '../../../model/object-storage/offset-ranges.ts'
import { DAMAGE_PROBLEM_MAX_CHARACTERS, type RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { loadIndexObject, loadManifest, type ReadContext, verifiedChunks } from './partition-objects.ts'

/** How many data objects are checked at once. Each check has one chunk in memory. */
const CONCURRENT_OBJECTS = 4
/** Bounds the remembered results to about 15 MB. Beyond it, a data object that several ranges list may be checked more than once. */
const REMEMBERED_OBJECTS_MAX = 100_000

/** A data object, or a damaged manifest that hides the data objects below it. Its offsets start no earlier than its range. */
export interface Leaf extends OffsetRange {
  readonly name: string
  /** The data object's entry, or the error of the damaged manifest. */
  readonly found: ManifestEntry | VltavaError
}

export interface RangeDamage {
  readonly ranges: readonly OffsetRange[]
  /** Names the first damaged object, and what is wrong with it. */
  readonly problem: string
}

interface RangeCheckOptions {
  /** Whether to read the records of a data object. Its size and its index are checked in any case. */
  readonly readsRecords: (entry: ManifestEntry) => boolean
  /** Called for each data object and manifest that was checked. */
  readonly onChecked?: (isDamaged: boolean) => void
  /** Called for an object that the store would not serve, which then counts as intact. By default, the check rejects. */
  readonly onUnchecked?: (error: VltavaError) => void
}

/** Checks ranges of one partition. An object that several ranges share is checked only once. */
export class RangeCheck {
  readonly #context: ReadContext
  readonly #options: RangeCheckOptions
  /** The results by object name; null for an object without damage. */
  readonly #known = new Map<string, RangeDamage | null>()

  constructor(context: ReadContext, options: RangeCheckOptions) {
    this.#context = context
    this.#options = options
  }

  /** Resolves to the offsets of the damaged objects that overlap `within`, or null. */
  async check(range: RemoteRange, within?: OffsetRange): Promise<RangeDamage | null> {
    const root = rootOf(range)
    if (root === null || !overlaps(range, within ?? range)) return null
    const damage = await this.#visit(root, within)
    const ranges = unionOf(damage?.ranges.map((each) => intersection(each, range)) ?? [])
    return ranges.length === 0 ? null : { ranges, problem: damage!.problem }
  }

  async #visit(
    reference: ManifestReference | ManifestEntry,
    within?: OffsetRange,
  ): Promise<RangeDamage | null> {
    const known = this.#known.get(reference.name)
    if (known !== undefined) return known
    const damage = await this.#examine(reference, within).catch((error: unknown) => {
      const { onUnchecked } = this.#options
      const isUnavailable = error instanceof VltavaError && error.code === 'REMOTE_STORAGE_UNAVAILABLE'
      if (!isUnavailable || onUnchecked === undefined) throw error
      onUnchecked(error)
      return null
    })
    // A result for `within` may cover only a part of a manifest, so it is not remembered. The limit keeps out only data objects.
    if (within === undefined && (reference.level !== 0 || this.#known.size < REMEMBERED_OBJECTS_MAX))
      this.#known.set(reference.name, damage)
    return damage
  }

  /** Checks one object and, for a manifest, those below it. `found` is the damage, or null for an intact data object, or a manifest. */
  async #examine(reference: ManifestReference, within?: OffsetRange): Promise<RangeDamage | null> {
    const { readsRecords, onChecked } = this.#options
    const found = isDataObject(reference)
      ? await findObjectDamage(this.#context, reference, readsRecords(reference))
      : await loadManifest(this.#context, reference).catch(asDamage)
    onChecked?.(found instanceof VltavaError)
    if (found instanceof VltavaError) return { ranges: [offsetsOf(reference)], problem: damageText(found) }
    if (found === null) return null
    const entries = found.entries.filter(
      (entry) => within === undefined || overlaps(offsetsOf(entry), within),
    )
    const results = new Map<ManifestEntry, RangeDamage | null>()
    const visit = async (entry: ManifestEntry): Promise<void> => {
      results.set(entry, await this.#visit(entry, within))
    }
    for (const entry of entries) if (!isDataObject(entry)) await visit(entry)
    await forEachConcurrently(entries.filter(isDataObject), CONCURRENT_OBJECTS, visit)
    const damaged = entries.flatMap((entry) => results.get(entry) ?? [])
    if (damaged.length === 0) return null
    return { ranges: unionOf(damaged.flatMap(({ ranges }) => ranges)), problem: damaged[0]!.problem }
  }
}

/** Yields the leaves that overlap `within`, in the order of their offsets. Manifests are fetched as the iteration reaches them. */
export async function* leavesOf(
  context: ReadContext,
  range: RemoteRange,
  within: OffsetRange,
): AsyncGenerator<Leaf> {
  const wanted = intersection(range, within)
  async function* below(reference: ManifestReference): AsyncGenerator<Leaf> {
    if (!overlaps(offsetsOf(reference), wanted)) return
    const found = isDataObject(reference) ? reference : await loadManifest(context, reference).catch(asDamage)
    if ('entries' in found) for (const entry of found.entries) yield* below(entry)
    else yield { name: reference.name, found, ...intersection(offsetsOf(reference), range) }
  }
  const root = rootOf(range)
  if (root !== null) yield* below(root)
}

/** Resolves to null if the data object and its index are intact. */
export function findObjectDamage(
  context: ReadContext,
  entry: ManifestEntry,
  readsRecords = true,
): Promise<VltavaError | null> {
  return verifyObject(context, entry, { readsRecords }).then(() => null, asDamage)
}

/**
 * Checks the size of a data object and both sections of its `.index` object (the blocks and the producer state). Unless `readsRecords` is
 * false, it then checks the records too.
 * @throws VltavaError REMOTE_OBJECT_DAMAGED, and the errors of the store.
 */
export async function verifyObject(
  context: ReadContext,
  entry: ManifestEntry,
  { readsRecords = true } = {},
): Promise<void> {
  const { store, key } = context.objects.locate(entry.name)
  const sizeBytes = (await store.head(key))?.sizeBytes
  if (sizeBytes !== entry.sizeBytes) {
    const reason =
      sizeBytes === undefined ? 'is missing' : `has ${sizeBytes} bytes instead of ${entry.sizeBytes}`
    throw damagedObjectError(context.objects.identify(entry.name), reason)
  }
  const { object } = await loadIndexObject(context, entry)
  if (!readsRecords) return
  for await (const _chunk of verifiedChunks(context, object));
}

export function isDamage(error: unknown): error is VltavaError & { readonly code: 'REMOTE_OBJECT_DAMAGED' } {
  return error instanceof VltavaError && error.code === 'REMOTE_OBJECT_DAMAGED'
}

/** Rethrows any other error. */
export function asDamage(error: unknown): VltavaError {
  if (isDamage(error)) return error
  throw error
}

/** The first sentence of a damage error. The rest of the message is advice for a consumer, which cannot repair anything. */
export function damageText({ message }: VltavaError): string {
  return message.replace(/\. .*$/s, '.').slice(0, DAMAGE_PROBLEM_MAX_CHARACTERS)
}

function isDataObject(reference: ManifestReference): reference is ManifestEntry & { readonly level: 0 } {
  return reference.level === 0
}

function offsetsOf({ baseOffset = 0, endOffset }: ManifestReference): OffsetRange {
  return { startOffset: baseOffset, endOffset }
}
