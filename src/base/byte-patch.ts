// Computes and applies a patch: the difference between two nearly equal byte strings, the base and the target. A partition leader uses
// patches to store a small change of a queue's state without writing the whole state again.
//
// A patch has the target's length, a hash of the base, and a list of edits. Each edit skips bytes of the base, inserts new bytes, and then
// copies bytes of the base. docs/reference/storage-format.md describes the encoding.

/** A run of bytes that both strings have. It starts at `from` in the base, and at `to` in the target. */
interface Match {
  readonly from: number
  readonly to: number
  readonly length: number
}

/** An edit takes three bytes or more, so a shorter match is cheaper as a part of the inserted bytes. */
const MATCH_MIN_BYTES = 4
const FNV_OFFSET_BASIS = 0x811c9dc5
const FNV_PRIME = 0x01000193

/**
 * Returns the patch that turns `base` into `target`, or null if more than `editsMax` bytes would have to be inserted or deleted. Time and
 * memory grow with the square of that number.
 */
export function createPatch(base: Uint8Array, target: Uint8Array, editsMax: number): Uint8Array | null {
  const matches = findMatches(base, target, editsMax)
  if (matches === null) return null
  const patch: number[] = []
  const write = (value: number): void => {
    let rest = value
    for (; rest >= 0x80; rest >>>= 7) patch.push((rest & 0x7f) | 0x80)
    patch.push(rest)
  }
  write(target.length)
  write(hashOf(base))
  let [from, to] = [0, 0]
  for (const match of [...matches, { from: base.length, to: target.length, length: 0 }]) {
    write(match.from - from)
    write(match.length)
    write(match.to - to)
    for (; to < match.to; to++) patch.push(target[to]!)
    from = match.from + match.length
    to += match.length
  }
  return Uint8Array.from(patch)
}

/** Returns the target; null if the patch was made for another base, is malformed, or would produce more than `maxBytes`. */
export function applyPatch(base: Uint8Array, patch: Uint8Array, maxBytes: number): Uint8Array | null {
  const cursor = { position: 0 }
  const length = readInteger(patch, cursor)
  if (length > maxBytes || readInteger(patch, cursor) !== hashOf(base)) return null
  const target = new Uint8Array(length)
  let [from, to] = [0, 0]
  while (cursor.position < patch.length) {
    from += readInteger(patch, cursor)
    const copiedCount = readInteger(patch, cursor)
    const insertedCount = readInteger(patch, cursor)
    const end = cursor.position + insertedCount
    if (end > patch.length || from + copiedCount > base.length || to + insertedCount + copiedCount > length)
      return null
    target.set(patch.subarray(cursor.position, end), to)
    target.set(base.subarray(from, from + copiedCount), to + insertedCount)
    cursor.position = end
    from += copiedCount
    to += insertedCount + copiedCount
  }
  return to === length ? target : null
}

/** The length of the target, without applying the patch. */
export function patchedLength(patch: Uint8Array): number {
  return readInteger(patch, { position: 0 })
}

/** Reads an unsigned varint. Returns Infinity for a malformed one, which then fails every check of a length. */
function readInteger(bytes: Uint8Array, cursor: { position: number }): number {
  let value = 0
  for (let factor = 1; factor < 2 ** 32 && cursor.position < bytes.length; factor *= 0x80) {
    const byte = bytes[cursor.position++]!
    value += (byte & 0x7f) * factor
    if (byte < 0x80) return value
  }
  return Number.POSITIVE_INFINITY
}

function hashOf(bytes: Uint8Array): number {
  let hash = FNV_OFFSET_BASIS | 0
  for (let i = 0; i < bytes.length; i++) hash = Math.imul(hash ^ bytes[i]!, FNV_PRIME)
  return hash >>> 0
}

/**
 * Finds the runs that both strings share, with Myers' greedy search for the shortest edit script. `rows[e][d]` is the furthest position in
 * the base that can be reached with `e` single-byte edits, of which `d` are deletions. The other edits are insertions, so the position in
 * the target is `e - 2 * d` further.
 */
function findMatches(base: Uint8Array, target: Uint8Array, editsMax: number): Match[] | null {
  if (Math.abs(base.length - target.length) > editsMax) return null
  const rows: Int32Array[] = []
  for (let edits = 0; edits <= editsMax; edits++) {
    const previous = rows.at(-1)
    const row = new Int32Array(edits + 1)
    rows.push(row)
    for (let deletions = 0; deletions <= edits; deletions++) {
      let from = startAfter(previous, deletions)
      let to = from + edits - 2 * deletions
      while (from < base.length && to < target.length && base[from] === target[to]) {
        from++
        to++
      }
      row[deletions] = from
      if (from === base.length && to === target.length) return matchesOnPath(rows, deletions)
    }
  }
  return null
}

/** Follows the successful path back from its end, and returns its runs of equal bytes in ascending order. */
function matchesOnPath(rows: readonly Int32Array[], deletionCount: number): Match[] {
  const matches: Match[] = []
  for (let edits = rows.length - 1, deletions = deletionCount; edits >= 0; edits--) {
    const previous = rows[edits - 1]
    const from = startAfter(previous, deletions)
    const length = rows[edits]![deletions]! - from
    if (length >= MATCH_MIN_BYTES) matches.push({ from, to: from + edits - 2 * deletions, length })
    if (previous !== undefined && isDeletion(previous, deletions)) deletions--
  }
  return matches.reverse()
}

/** The position in the base after the better of the two edits that lead on from the previous row. */
function startAfter(previous: Int32Array | undefined, deletions: number): number {
  if (previous === undefined) return 0
  return isDeletion(previous, deletions) ? previous[deletions - 1]! + 1 : previous[deletions]!
}

function isDeletion(previous: Int32Array, deletions: number): boolean {
  return deletions === previous.length || (deletions > 0 && previous[deletions - 1]! >= previous[deletions]!)
}
