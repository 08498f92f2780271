// The contract between `FetchHandler`, which runs the steps that all fetches share, and its strategies for consumers and followers.
import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { Offset, TopicPartition } from '../../model/ids.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'
import type { ReadLimit } from '../partition/replica-read.ts'
import type { PartitionData, PartitionResponse } from './partition-data.ts'
import type { FetchConnection, ReadPriority } from './response-memory-budget.ts'

export interface FetchRequest {
  readonly maxWaitMs: number
  readonly minBytes: number
  readonly maxBytes: number
  readonly partitions: readonly TopicPartition[]
  readonly session: { readonly id: number; readonly epoch: number } | null
  readonly forgotten: readonly TopicPartition[]
  /** Set for a consumer that wants only the records with these keys. */
  readonly keys?: readonly Uint8Array[] | undefined
  /**
   * Whether a fetch session may hold back a new high watermark briefly, so that the next response carries it and no notification is needed.
   * The strategy's `canDelayHighWatermark` must also agree for the partition. Default false.
   */
  readonly allowsLateHighWatermarks?: boolean
  /** Whether a session reports every listed partition in this response, even once `maxBytes` is reached. Default false. */
  readonly reportsAllPartitions?: boolean
  /** Whether a session reports a new log start offset of an otherwise idle partition. Default false. */
  readonly reportsLogStartMoves?: boolean
  /** The bytes that the broker may push, as further responses, until the next request. Default 0, which allows no pushes. */
  readonly windowBytes?: number | undefined
  /** With a window: how many earlier fetches of the session still await their response. The broker measures the round trip by it. */
  readonly fetchesInFlight?: number | undefined
  /** For how long a follower held the request back while the last window stood. */
  readonly heldMs?: number | undefined
}

/** The fetch position of a client in one partition. A session keeps it between requests. */
export interface ReadPosition {
  readonly maxBytes: number
}

/** The per-partition steps in which the fetches of consumers and followers differ. */
export interface FetchStrategy<Request extends FetchRequest, Position, Connection = FetchConnection> {
  /** Called once for each partition that a request names, when the request arrives. */
  createReadPosition(
    partition: Request['partitions'][number],
    request: Request,
    connection: Connection,
  ): Position
  /**
   * Called for each partition that an incremental fetch omits although it changed since the session's previous request. The
   * omission confirms that the fetcher's position is unchanged.
   */
  confirm?(position: Position, request: Request): void
  /** Overrides the reader's priority for response memory, unless it returns null. */
  memoryPriorityOf?(connection: Connection): ReadPriority | null
  /** The partition's role object, compared only by identity. If it changes, a fetch session reports the log's offsets again. */
  servingRole(position: Position): unknown
  /** The wait lists that wake a fetch when the partition changes. */
  waitListsFor(position: Position): readonly ParkedFetches[]
  read(position: Position, limit: ReadLimit): PartitionData | Promise<PartitionData>
  /** A cheap check that `read` would return no records, no error and nothing else that completes a fetch. False if in doubt. */
  isCaughtUp?(position: Position): boolean
  hasRecordsToRead(position: Position): boolean
  /** Whether readable records remain after these batches. Only needed to prioritize tailing consumers. */
  hasMoreAfter?(data: PartitionData, position: Position): boolean
  /**
   * The position from which the broker may push the next response after these batches. It is null if the fetcher must first send a new
   * fetch offset for the partition, as when the batches end before the readable records do.
   */
  positionAfter?(
    data: PartitionData,
    position: Position,
  ): (Position & { readonly fetchOffset: Offset }) | null
  /** Builds the partition's part of the response, in place of the default `toPartitionResponse`. */
  toResponse?(data: PartitionData, position: Position): PartitionResponse
  /** Sends new high watermarks to the client without completing its long-polling fetch. */
  sendHighWatermarks?(updates: readonly HighWatermarkUpdate<Position>[], connection: Connection): void
  /** Whether the notification of the partition's high watermark may wait briefly for a response to carry it. */
  canDelayHighWatermark?(position: Position): boolean
  /** Called with the batches of a response, just before it is sent. */
  onPayload?(payload: readonly Uint8Array[], response: PendingResponse): void
  /** Called for each partition of a response, just before it is sent. */
  onResponse(position: Position, data: PartitionData): void
}

export interface HighWatermarkUpdate<Position> {
  readonly position: Position
  readonly highWatermark: number
}
