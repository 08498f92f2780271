// The messages that the controllers exchange for Raft. The schema also validates that entries are consecutive, so the core can trust a
// decoded message. A *learner* is a node that follows the log without a vote.
import {
  boolean,
  bytes,
  type Infer,
  integer,
  list,
  nullable,
  type Schema,
  SchemaError,
  struct,
  text,
  union,
} from '../../base/schema.ts'

/** Upper bound for the entryMaxBytes setting. */
export const ENTRY_ABSOLUTE_MAX_BYTES = 2 * 1024 * 1024
/**
 * Upper bound for the appendMaxBytes setting. An append is encoded in the header section of a frame, which is limited to 4 MiB.
 */
export const APPEND_ABSOLUTE_MAX_BYTES = 3 * 1024 * 1024
/** Maximum entries per append. Bounds the decoder's allocations for empty entries. */
export const APPEND_ENTRIES_MAX = 4_096
/** Encoding overhead per entry: 9 bytes each for index and term, 1 for the list header, 5 for the data length. */
export const ENTRY_OVERHEAD_BYTES = 24

/** Upper bound for the snapshotChunkBytes setting. */
export const SNAPSHOT_CHUNK_ABSOLUTE_MAX_BYTES = 1024 * 1024
/** Bounds the memory that a follower spends on an incoming snapshot. Equal to METADATA_SNAPSHOT_MAX_BYTES. */
export const SNAPSHOT_MAX_BYTES = 512 * 1024 * 1024

/** Maximum number of voters. Each adds a message per entry and enlarges the majority. */
export const VOTERS_ABSOLUTE_MAX = 9
const DIRECTORY_ID_MAX_CHARACTERS = 100

const nodeId = integer(0, 2 ** 31 - 1)
const term = integer(0, Number.MAX_SAFE_INTEGER)
/** Elections start at term 1; term 0 means that none has happened yet. */
const electionTerm = integer(1, Number.MAX_SAFE_INTEGER)
const index = integer(0, Number.MAX_SAFE_INTEGER)

/** A voter is a node id plus a directory id: a node with a new disk has lost its vote, so it is a different voter (RAFT-23). */
const directoryId = text(DIRECTORY_ID_MAX_CHARACTERS)
export const voterKeySchema = struct({
  /** The node id. */
  id: nodeId,
  /** The id of the voter's data directory. */
  directoryId,
})
const voters = nullable(list(voterKeySchema, VOTERS_ABSOLUTE_MAX))

/**
 * A Raft log entry. `data` is null in the no-op entry that a new leader appends to commit earlier entries. `voters` is present
 * only in membership changes.
 */
export interface Entry {
  readonly index: number
  readonly term: number
  readonly data: Uint8Array | null
  readonly voters?: readonly VoterKey[]
}
export type VoterKey = Infer<typeof voterKeySchema>

const entrySchema: Schema<Entry> = withOptionalVoters(
  struct({
    /** Starts at 1, without gaps. */
    index: integer(1, Number.MAX_SAFE_INTEGER),
    /** The term of the leader that appended it; never decreases along a log. */
    term: electionTerm,
    data: nullable(bytes(0, ENTRY_ABSOLUTE_MAX_BYTES)),
    /** The new voter set; null if it does not change. */
    voters,
  }),
)

type WireEntry = Omit<Entry, 'voters'> & { readonly voters: readonly VoterKey[] | null }

/** Maps `voters: null` on the wire to an absent property in memory, since few entries change the voters. */
function withOptionalVoters(schema: Schema<WireEntry>): Schema<Entry> {
  return {
    encode: (entry) => schema.encode({ ...entry, voters: entry.voters ?? null }),
    decode(wire, path) {
      const { voters: changed, ...entry } = schema.decode(wire, path)
      return changed === null ? entry : { ...entry, voters: changed }
    },
    describe: () => schema.describe(),
  }
}

/** `term` is always the sender's current term, even in pre-vote requests and responses. */
const envelopeFields = { from: nodeId, to: nodeId, term } as const
const nonZeroTermEnvelopeFields = { ...envelopeFields, term: electionTerm } as const

const messageVariantsSchema = union({
  /** Asks whether the receiver would vote for the sender in campaignTerm. Changes no term and no vote. */
  'pre-vote': struct({ ...envelopeFields, campaignTerm: electionTerm, lastIndex: index, lastTerm: term }),
  /** Echoes campaignTerm, so that the candidate can discard responses to earlier requests. */
  'pre-vote-response': struct({ ...envelopeFields, campaignTerm: electionTerm, granted: boolean() }),
  vote: struct({
    ...nonZeroTermEnvelopeFields,
    lastIndex: index,
    lastTerm: term,
    /** Set in a leadership transfer: voters grant the vote even though the leader is alive. */
    forced: boolean(),
  }),
  'vote-response': struct({ ...envelopeFields, granted: boolean() }),
  /** AppendEntries: the entries after prevIndex and prevTerm. An empty append probes for that entry. */
  append: struct({
    ...nonZeroTermEnvelopeFields,
    prevIndex: index,
    prevTerm: term,
    commitIndex: index,
    entries: list(entrySchema, APPEND_ENTRIES_MAX),
  }),
  /**
   * On success (no conflict), the follower's log matches the leader's and is durable up to `index`. On rejection, `index` is the
   * rejected prevIndex, and conflict is the follower's last entry up to it with a term of at most prevTerm.
   */
  'append-response': struct({
    ...envelopeFields,
    index,
    conflict: nullable(struct({ index, term })),
  }),
  /** The leader's heartbeat. commitIndex is capped at the match index of the follower with toDirectoryId. */
  heartbeat: struct({
    ...nonZeroTermEnvelopeFields,
    commitIndex: index,
    /** Sequence number of the leadership check for linearizable reads; echoed in the response. */
    round: index,
    /** The data directory id that the leader knows for the follower; commitIndex is valid only for that directory. */
    toDirectoryId: directoryId,
  }),
  /** Sent without waiting for pending log writes, so that a slow disk does not look like a dead node. */
  'heartbeat-response': struct({
    ...envelopeFields,
    /** The sequence number of the heartbeat's leadership check, echoed for linearizable reads. */
    round: index,
  }),
  /**
   * InstallSnapshot: one chunk of the leader's snapshot, for a follower that needs compacted entries. One chunk is in flight at a
   * time. An empty chunk queries the follower's position.
   */
  snapshot: struct({
    ...nonZeroTermEnvelopeFields,
    /** The index of the last entry in the snapshot. */
    snapshotIndex: integer(1, Number.MAX_SAFE_INTEGER),
    /** The term of the last entry in the snapshot. */
    snapshotTerm: electionTerm,
    /** The size of the whole snapshot. */
    sizeBytes: integer(1, SNAPSHOT_MAX_BYTES),
    /** The byte position of this chunk in the snapshot. */
    position: integer(0, SNAPSHOT_MAX_BYTES),
    /** The chunk's bytes. */
    part: bytes(0, SNAPSHOT_CHUNK_ABSOLUTE_MAX_BYTES),
    /** The voter set as of the snapshot; null if it never changed. */
    voters,
  }),
  /** Reports how many bytes of the snapshot were received. An append-response follows once it is durable. */
  'snapshot-response': struct({
    ...envelopeFields,
    /** The last log index of the snapshot being received. */
    snapshotIndex: integer(1, Number.MAX_SAFE_INTEGER),
    /** The number of bytes received. */
    position: integer(0, SNAPSHOT_MAX_BYTES),
  }),
  /** A learner asks the leader to replicate to it. Other nodes ignore the message. */
  join: struct(envelopeFields),
  /** Leadership transfer: tells a fully caught-up voter to start an election immediately. */
  'timeout-now': struct(nonZeroTermEnvelopeFields),
})

export type Message = Infer<typeof messageVariantsSchema>
export type MessageOf<T extends Message['type']> = Extract<Message, { readonly type: T }>
/** A received message, plus the sender's directory id, which the Raft driver adds. */
export type ReceivedMessage = Message & { readonly directoryId: string }
export type ReceivedMessageOf<T extends Message['type']> = Extract<ReceivedMessage, { readonly type: T }>
export type LogConflict = NonNullable<MessageOf<'append-response'>['conflict']>

export const raftMessageSchema: Schema<Message> = {
  ...messageVariantsSchema,
  decode(wire, path) {
    const message = messageVariantsSchema.decode(wire, path)
    if (message.type === 'append') checkEntries(message, path)
    if (message.type === 'snapshot') checkSnapshotChunk(message, path)
    return message
  },
}

function checkEntries(append: MessageOf<'append'>, path: string): void {
  let previous = { index: append.prevIndex, term: append.prevTerm }
  for (const [i, entry] of append.entries.entries()) {
    const entryPath = `${path}.append.entries[${i}]`
    if (entry.index !== previous.index + 1) {
      throw new SchemaError(`${entryPath}.index`, `must be ${previous.index + 1}, got ${entry.index}`)
    }
    if (entry.term < previous.term || entry.term > append.term) {
      throw new SchemaError(
        `${entryPath}.term`,
        `must be from ${previous.term} to ${append.term}, got ${entry.term}`,
      )
    }
    previous = entry
  }
}

function checkSnapshotChunk(message: MessageOf<'snapshot'>, path: string): void {
  const { term, snapshotTerm, sizeBytes, position, part } = message
  if (position + part.length > sizeBytes) {
    throw new SchemaError(
      `${path}.snapshot.part`,
      `must end at ${sizeBytes}, ends at ${position + part.length}`,
    )
  }
  if (snapshotTerm > term) {
    throw new SchemaError(`${path}.snapshot.snapshotTerm`, `must be at most ${term}, got ${snapshotTerm}`)
  }
}
