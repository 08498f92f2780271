// Downloads a snapshot of the metadata from the active controller in chunks, and builds an image from it. A broker needs one when
// the controller's log no longer has the entries that the broker lacks.
import { concatBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import {
  imageOfRecords,
  type SnapshotRecord,
  snapshotRecordSchema,
} from '../../core/metadata/image-snapshot.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { type fetchMetadata, fetchSnapshot } from '../../formats/protocol/peer/broker-lifecycle.ts'
import { decodeWire } from '../../formats/protocol/wire/codec.ts'
import { unpackValues } from '../../formats/record/batch-values.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ControllerChannel } from './controller-channel.ts'

/** A chunk takes 0.3 s at 1 MB/s, so heartbeats on the same connection are not delayed much. */
const CHUNK_MAX_BYTES = 256 * 1024
const CHUNK_TIMEOUT_MS = 10_000

type SnapshotId = NonNullable<ResponseOf<typeof fetchMetadata>['snapshot']>

/**
 * @throws VltavaError if a request fails; SNAPSHOT_NOT_FOUND if the controller now has a newer snapshot; CORRUPT_MESSAGE or
 * INVALID_RECORD if the download is not the snapshot that the controller described
 */
export async function downloadSnapshot(
  controllerChannel: ControllerChannel,
  cpu: ChecksumsAndCodecs,
  { metadataOffset, term, sizeBytes }: SnapshotId,
): Promise<ClusterImage> {
  const parts: Uint8Array[] = []
  let position = 0
  while (position < sizeBytes) {
    const request = { metadataOffset, term, position, maxBytes: CHUNK_MAX_BYTES }
    const { part } = await controllerChannel.request(fetchSnapshot, request, { timeoutMs: CHUNK_TIMEOUT_MS })
    if (part.length === 0 || position + part.length > sizeBytes) {
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `The snapshot should have ${sizeBytes} bytes; the controller sent ${part.length} from ${position} on.`,
      )
    }
    parts.push(part)
    position += part.length
  }
  const image = imageOfRecords(decodeRecords(unpackValues(concatBytes(parts), { cpu, leaderEpoch: term })))
  if (image.metadataOffset === metadataOffset) return image
  throw new VltavaError(
    'CORRUPT_MESSAGE',
    `The snapshot up to metadata offset ${metadataOffset} holds the metadata of ${image.metadataOffset}.`,
  )
}

function* decodeRecords(values: Iterable<Uint8Array>): Generator<SnapshotRecord> {
  for (const value of values) yield decodeWire(snapshotRecordSchema, value)
}
