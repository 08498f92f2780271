// Tells two histories of one cluster's metadata log apart. Raft assumes that an index and a term identify an entry. But a voter whose disk
// was rolled back can help to elect a second leader for a term, and two logs then have different entries at the same index and term. The
// first records of those two leaders differ, so their checksum identifies the leadership
// (docs/adr/0093-nodes-remember-the-metadata-they-applied.md).
//
// A position is an entry's index and term, together with that checksum. A log's lineage is the last position of each of its recent terms.
// Nodes exchange both, so that a node can prove that another log lacks an entry which it has applied.
import { type Infer, integer, list, nullable, struct } from '../base/schema.ts'

/** The terms in a lineage, which keeps it below 4 KB. A node that has missed more terms than this is compared by its index alone. */
export const LINEAGE_TERMS_MAX = 256

const counter = integer(0, Number.MAX_SAFE_INTEGER)

/** Names an entry that has records. The empty entry that starts a term is the same in all histories, so it has no position. */
export const metadataPositionSchema = struct({
  /** The metadata offset of the entry. */
  index: counter,
  /** The Raft term of the entry. */
  term: counter,
  /** The checksum of the first records in that term, and of their offset. */
  checksum: integer(0, 2 ** 32 - 1),
})

export const lineageSchema = struct({
  /** Terms up to this entry's are not listed. */
  base: struct({ index: counter, term: counter }),
  /** The last position of each later term that has one, oldest first. */
  termEnds: list(metadataPositionSchema, LINEAGE_TERMS_MAX),
})

export const logSummarySchema = struct({
  /** The current term of the node. */
  term: counter,
  /** The lineage of the node's whole metadata log, committed or not. */
  lineage: lineageSchema,
  /** The last position that it has applied. */
  committed: nullable(metadataPositionSchema),
})

export type MetadataPosition = Infer<typeof metadataPositionSchema>
export type Lineage = Infer<typeof lineageSchema>
export type LogSummary = Infer<typeof logSummarySchema>

export const EMPTY_LINEAGE: Lineage = { base: { index: 0, term: 0 }, termEnds: [] }

/**
 * The remedy for a node that has metadata which the cluster lacks. A standby, a node that only copies the cluster, never leads, so its
 * metadata was once the cluster's own.
 */
export function metadataConflictAdvice(isStandby: boolean): string {
  return isStandby ? STANDBY_CONFLICT_ADVICE : METADATA_CONFLICT_ADVICE
}

const STANDBY_CONFLICT_ADVICE =
  'The cluster was probably started on an old copy of its disks, and serves logs that lack records of the standby. To keep those, stop ' +
  'all nodes, and run `vltava cluster recover --data-dir DIR` on the standby; it lists the losses first. To give them up, start the ' +
  'standby on an empty data directory, and keep the old one.'

const METADATA_CONFLICT_ADVICE =
  "A controller was probably started on an old copy of its disk. To keep the cluster's history, start the node in conflict on an " +
  "empty data directory, and keep the old one. To keep that node's history or its logs, stop the nodes and run " +
  '`vltava cluster recover --data-dir DIR` on a controller with the wanted history; it lists the losses first.'

/** Adds entries at the end. The first entry with records sets the checksum of its term. Terms beyond the limit move into `base`. */
export function extendLineage(
  lineage: Lineage,
  entries: readonly { readonly index: number; readonly term: number; readonly data: Uint8Array | null }[],
  cpu: { crc32c(bytes: Uint8Array): number },
): Lineage {
  const termEnds = [...lineage.termEnds]
  for (const { index, term, data } of entries) {
    if (data === null || term <= lineage.base.term) continue
    const checksum =
      termEnds.at(-1)?.term === term ? termEnds.pop()!.checksum : (cpu.crc32c(data) + index) >>> 0
    termEnds.push({ index, term, checksum })
  }
  const { index, term } = termEnds.splice(0, termEnds.length - LINEAGE_TERMS_MAX).at(-1) ?? lineage.base
  return { base: { index, term }, termEnds }
}

export function lastPositionOf({ termEnds }: Lineage): MetadataPosition | null {
  return termEnds.at(-1) ?? null
}

/** Whether the log with this lineage certainly lacks the entry at `position`. Returns false if the lineage cannot tell. */
export function lacksPosition({ base, termEnds }: Lineage, position: MetadataPosition | null): boolean {
  // The lineage has no checksums up to the term of `base`. An entry of an earlier term must lie before `base`, so a higher index proves
  // that the log lacks it.
  if (position === null || position.term === base.term) return false
  if (position.term < base.term) return position.index > base.index
  const end = termEnds.find(({ term }) => term === position.term)
  return end === undefined || end.checksum !== position.checksum || end.index < position.index
}

/**
 * Returns a position of this node's log that a leader of the current or a later term contradicts, or null if there is none. That cannot
 * happen in an election among intact disks. Uncommitted entries count too if their term had two leaders, because Raft would mistake them
 * for this leader's entries.
 */
export function findConflictWithLeader(own: LogSummary, leader: LogSummary): MetadataPosition | null {
  if (lacksPosition(leader.lineage, own.committed)) return own.committed
  const checksums = new Map(leader.lineage.termEnds.map(({ term, checksum }) => [term, checksum]))
  // The leader has every entry of its own term, so one that it lacks came from another leader of that term. For an earlier term, only a
  // different checksum proves that.
  const hadOtherLeader = (end: MetadataPosition): boolean =>
    end.term === leader.term
      ? lacksPosition(leader.lineage, end)
      : checksums.has(end.term) && checksums.get(end.term) !== end.checksum
  return own.lineage.termEnds.findLast(hadOtherLeader) ?? null
}

/**
 * Whether a log that ends in `last` lacks entries that a peer has committed. A peer whose log lacks `ownCommitted`, the position that this
 * node has committed, belongs to another history and is ignored.
 */
export function isBehindPeer(
  last: Lineage['base'],
  { committed, lineage }: LogSummary,
  ownCommitted: MetadataPosition | null,
): boolean {
  if (committed === null || lacksPosition(lineage, ownCommitted)) return false
  return last.term < committed.term || last.index < committed.index
}
