// Writes the manifests of a partition's log in the object store. Manifests form a tree whose leaves (level 0) are the data objects, and a
// range (`RemoteRange`) names the root of such a tree and the offsets that it covers.
// Appending, trimming or repairing derives a new range from an old one. No manifest is ever changed: the new root shares all unchanged
// subtrees with the old root, which stays valid for readers and backups.

import { assert } from '../../../base/assert.ts'
import { EpochHistory } from '../../../core/log/epoch-history.ts'
import {
  encodeManifest,
  endsWithFullLevel,
  firstEndingAfter,
  type Manifest,
  type ManifestEntry,
  rootOf,
  summarize,
} from '../../../core/object-storage/manifest.ts'
import { newObjectName, parseObjectName } from '../../../core/object-storage/object-names.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { MANIFEST_FAN_OUT } from '../../../model/object-storage/object-limits.ts'
import { emptyRange, type RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { loadManifest } from './object-loads.ts'
import type { WriteContext, WrittenObject } from './object-writer.ts'
import type { RemoteLogReader } from './remote-log-reader.ts'

export interface ManifestContext extends WriteContext {
  readonly reader: Pick<RemoteLogReader, 'manifest'>
  /** Default: MANIFEST_FAN_OUT. */
  readonly fanOut?: number
}

export interface RangeChange {
  readonly append?: readonly WrittenObject[]
  /** The new start. Objects that end at or below it are dropped. The start of a range never moves back. */
  readonly startOffset?: Offset
}

/**
 * Appends objects to a range and moves its start. Whenever the root ends with `fanOut` entries of one level, they move into a new manifest.
 * @throws VltavaError INVALID_REQUEST if the objects do not continue the range, and the errors of the store.
 */
export async function updateRange(
  context: ManifestContext,
  range: RemoteRange,
  change: RangeChange,
): Promise<RemoteRange> {
  const { objects, reader, fanOut = MANIFEST_FAN_OUT } = context
  const { append = [] } = change
  requireContinuation(context, range, append)
  const startOffset = Math.max(range.startOffset, change.startOffset ?? 0)
  const endOffset = append.at(-1)?.entry.endOffset ?? range.endOffset
  if (startOffset >= endOffset) return emptyRange(startOffset)
  if (append.length === 0 && startOffset === range.startOffset) return range

  const root = rootOf(range)
  const old = root === null ? { entries: [], epochs: [] } : await reader.manifest(objects, root)
  const epochs = extendEpochs(old, append)
  const entries =
    startOffset > range.startOffset ? await trim(context, old.entries, startOffset) : [...old.entries]
  if (append.length === 0 && entries[0] === old.entries[0]) return { ...range, startOffset }
  for (const { entry } of append) {
    if (entry.endOffset > startOffset) entries.push(entry)
    while (endsWithFullLevel(entries, fanOut))
      entries.push(await putManifest(context, { entries: entries.splice(-fanOut), epochs: [] }))
  }
  epochs.truncateFromStart(entries[0]!.baseOffset)
  const { name, baseOffset, sizeBytes, objectCount } = await putManifest(context, {
    entries,
    epochs: epochs.entries,
  })
  return {
    manifest: name,
    startOffset: Math.max(startOffset, baseOffset),
    endOffset,
    sizeBytes,
    objectCount,
    lastEpoch: epochs.latestEpoch,
  }
}

/**
 * Puts new objects in the place of damaged ones, and drops what lies before the start of the range. It reads only the manifests above the
 * damaged objects. It bypasses the cache, which may still have a manifest that the store has lost.
 * @param replacements maps the name of a damaged data object or manifest to the new objects that cover its retained offsets
 */
export async function replaceObjects(
  context: ManifestContext,
  range: RemoteRange,
  replacements: ReadonlyMap<string, readonly WrittenObject[]>,
): Promise<RemoteRange> {
  const source = { objects: context.objects, cpu: context.environment.cpu }
  const offsets = [...replacements.values()].map((written) => written.at(-1)!.entry.endOffset - 1)
  const rebuild = async (entries: readonly ManifestEntry[]): Promise<ManifestEntry[]> => {
    const rebuilt: ManifestEntry[] = []
    for (const entry of entries.filter(({ endOffset }) => endOffset > range.startOffset)) {
      const written = replacements.get(entry.name)
      if (written !== undefined) rebuilt.push(await packObjects(context, written))
      else if (entry.level > 0 && offsets.some((at) => entry.baseOffset <= at && at < entry.endOffset)) {
        const children = await rebuild((await loadManifest(source, entry)).entries)
        rebuilt.push(await putManifest(context, { entries: children, epochs: [] }))
      } else rebuilt.push(entry)
    }
    return rebuilt
  }
  const whole = replacements.get(range.manifest!)
  const old = whole === undefined ? await loadManifest(source, rootOf(range)!) : { entries: [], epochs: [] }
  const entries = whole === undefined ? await rebuild(old.entries) : [await packObjects(context, whole)]
  const epochs = extendEpochs(old, whole ?? [])
  epochs.truncateFromStart(entries[0]!.baseOffset)
  const root = await putManifest(context, { entries, epochs: epochs.entries })
  assert(root.endOffset === range.endOffset, 'a repair keeps the end of the range')
  return { ...range, manifest: root.name, sizeBytes: root.sizeBytes, objectCount: root.objectCount }
}

/** Resolves to one entry for all the objects. */
async function packObjects(
  context: ManifestContext,
  written: readonly WrittenObject[],
): Promise<ManifestEntry> {
  const { fanOut = MANIFEST_FAN_OUT } = context
  let entries = written.map(({ entry }) => entry)
  while (entries.length > 1) {
    const packed: ManifestEntry[] = []
    for (let i = 0; i < entries.length; i += fanOut)
      packed.push(await putManifest(context, { entries: entries.slice(i, i + fanOut), epochs: [] }))
    entries = packed
  }
  return entries[0]!
}

function requireContinuation(
  { tag }: ManifestContext,
  range: RemoteRange,
  append: readonly WrittenObject[],
): void {
  let endOffset = range.manifest === null ? null : range.endOffset
  for (const { entry } of append) {
    const writer = parseObjectName(entry.name)
    assert(
      tag.version === 'backup' || (writer?.version === tag.version && writer.leaderEpoch === tag.leaderEpoch),
      'an object is committed only with the version and leader epoch in its name, or the collector may delete it',
    )
    if (endOffset !== null && entry.baseOffset !== endOffset)
      throw new VltavaError(
        'INVALID_REQUEST',
        `An object that starts at offset ${entry.baseOffset} cannot continue a remote log that ends at ${endOffset}.`,
      )
    endOffset = entry.endOffset
  }
}

function extendEpochs(old: Manifest, append: readonly WrittenObject[]): EpochHistory {
  const history = new EpochHistory(old.epochs)
  for (const { epoch, startOffset } of append.flatMap(({ epochs }) => epochs)) {
    if (epoch < history.latestEpoch)
      throw new VltavaError(
        'INVALID_REQUEST',
        `A batch of leader epoch ${epoch} at offset ${startOffset} cannot continue a remote log that has reached epoch ${history.latestEpoch}.`,
      )
    history.assign(epoch, startOffset)
  }
  return history
}

/** Rewrites the manifests on the path to the new first object. An entry that loses no object is returned itself. */
async function trim(
  context: ManifestContext,
  entries: readonly ManifestEntry[],
  startOffset: Offset,
): Promise<ManifestEntry[]> {
  const kept = entries.slice(firstEndingAfter(entries, startOffset))
  const [first] = kept
  if (first === undefined || first.level === 0 || first.baseOffset >= startOffset) return kept
  const child = await context.reader.manifest(context.objects, first)
  const trimmed = await trim(context, child.entries, startOffset)
  if (trimmed[0] !== child.entries[0]) kept[0] = await putManifest(context, { entries: trimmed, epochs: [] })
  return kept
}

async function putManifest(
  { objects, tag, environment }: ManifestContext,
  manifest: Manifest,
): Promise<ManifestEntry> {
  const name = newObjectName(
    'manifest',
    { ...tag, baseOffset: manifest.entries[0]!.baseOffset },
    environment.random,
  )
  const { store, key } = objects.locateOwn(name)
  await store.put(key, encodeManifest(name, manifest, environment.cpu))
  return summarize(name, manifest.entries)
}
