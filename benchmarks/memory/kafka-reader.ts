// A consumer of Kafka's protocol with the default fetch sizes. It costs far less processor time than a client library.
import { connect } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { fetchApi } from '../../dist/formats/kafka-wire/apis/fetch.js'
import { decodeResponse, encodeRequest } from '../../dist/formats/kafka-wire/codec/frame.js'
import { baseOffsetOf, batchSizeOf, lastOffsetDeltaOf } from '../../dist/formats/record/batch-format.js'
import { MIB } from './container.js'

const VERSION = 4
const SIZE_BYTES = 4
const CONNECTIONS_MAX = 5
/** The first response waits in the broker meanwhile, as on a slow link. */
const FIRST_READ_DELAY_MS = 500

export interface KafkaRead {
  readonly port: number
  readonly topic: string
  /** Partitions that this broker leads. Together they have `totalBytes` or more. */
  readonly partitions: readonly number[]
  readonly totalBytes: number
}

interface Progress {
  readonly offsets: Map<number, number>
  bytes: number
}

/** Reads from the beginning until it has `totalBytes`. Like any client it reconnects: a broker disconnects a reader that stalls. */
export async function readAsKafkaClient(read: KafkaRead): Promise<void> {
  const progress = { offsets: new Map(read.partitions.map((partition) => [partition, 0])), bytes: 0 }
  for (let attempt = 0; attempt < CONNECTIONS_MAX; attempt++) {
    await readOverOneConnection(read, progress).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ECONNRESET' && error.code !== 'EPIPE') throw error
    })
    if (progress.bytes >= read.totalBytes) return
  }
  throw new Error(`The broker closed ${CONNECTIONS_MAX} connections of a Kafka reader.`)
}

async function readOverOneConnection(
  { port, topic, totalBytes }: KafkaRead,
  progress: Progress,
): Promise<void> {
  const { offsets } = progress
  const socket = connect(port, '127.0.0.1')
  const sendFetch = (): void => {
    const partitions = Array.from(offsets, ([partition, fetchOffset]) => ({
      partition,
      fetchOffset,
      partitionMaxBytes: MIB,
    }))
    const request = { maxWaitMs: 500, minBytes: 1, maxBytes: 50 * MIB, topics: [{ topic, partitions }] }
    socket.write(Buffer.concat(encodeRequest(fetchApi, VERSION, 0, request)))
  }
  sendFetch()
  for await (const frame of framesOf(socket)) {
    const { responses } = decodeResponse(fetchApi, VERSION, frame).response
    for (const { partitionIndex, errorCode, records } of responses[0]!.partitions) {
      if (errorCode !== 0)
        throw new Error(`Kafka error ${errorCode} for partition ${partitionIndex} of ${topic}`)
      for (let at = 0; at < records.length; at += batchSizeOf(records, at))
        offsets.set(partitionIndex, baseOffsetOf(records, at) + lastOffsetDeltaOf(records, at) + 1)
      progress.bytes += records.length
    }
    if (progress.bytes >= totalBytes) return
    sendFetch()
  }
}

/** The protocol has one response in flight, so a frame ends with a chunk. */
async function* framesOf(socket: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let chunks: Buffer[] = []
  let bytes = 0
  let pauseMs = FIRST_READ_DELAY_MS
  for await (const chunk of socket) {
    if (pauseMs > 0) await delay(pauseMs)
    pauseMs = 0
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes < SIZE_BYTES || bytes < SIZE_BYTES + Buffer.concat(chunks, SIZE_BYTES).readInt32BE(0)) continue
    yield Buffer.concat(chunks).subarray(SIZE_BYTES)
    chunks = []
    bytes = 0
  }
}
