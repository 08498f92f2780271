// Encodes the objects that describe a partition's records in the object store: manifests, indexes and producer states. Each is sealed in an
// envelope: a format version, the body, and a CRC-32C. The checksum starts with the object's name, so an intact object under a wrong key
// does not pass. A body may consist of tables of integers, which this file encodes too.
import { concatBytes, viewOf } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'

const FORMAT_VERSION = 1
const CRC_BYTES = 4
const INT64_BYTES = 8

export interface ObjectIdentity {
  readonly name: string
  /** The URL, for error messages. */
  readonly location: string
}

export function damagedObjectError({ location }: ObjectIdentity, reason: string): VltavaError {
  return new VltavaError(
    'REMOTE_OBJECT_DAMAGED',
    `The object ${location} ${reason}. Recover it from an earlier version or a copy of the store, and check that no lifecycle rule or other program changes this prefix.`,
  )
}

export function seal(name: string, body: Uint8Array, cpu: ChecksumsAndCodecs): Uint8Array {
  const bytes = concatBytes([Uint8Array.of(FORMAT_VERSION), body, new Uint8Array(CRC_BYTES)])
  viewOf(bytes).setUint32(bytes.length - CRC_BYTES, envelopeChecksum(name, bytes, cpu))
  return bytes
}

/** @throws VltavaError REMOTE_OBJECT_DAMAGED, or REMOTE_STORAGE_UNAVAILABLE for the format of a later release. */
export function unseal(object: ObjectIdentity, bytes: Uint8Array, cpu: ChecksumsAndCodecs): Uint8Array {
  const end = bytes.length - CRC_BYTES
  if (end < 1 || viewOf(bytes).getUint32(end) !== envelopeChecksum(object.name, bytes, cpu))
    throw damagedObjectError(object, 'has a wrong checksum')
  if (bytes[0] !== FORMAT_VERSION) {
    throw new VltavaError(
      'REMOTE_STORAGE_UNAVAILABLE',
      `The object ${object.location} has format version ${bytes[0]}; this release reads version ${FORMAT_VERSION}. Upgrade Vltava.`,
    )
  }
  return bytes.subarray(1, end)
}

/** Like `unseal`, for an envelope of these tables that other bytes follow. */
export function unsealTables(
  object: ObjectIdentity,
  bytes: Uint8Array,
  tables: readonly (readonly string[])[],
  cpu: ChecksumsAndCodecs,
): Uint8Array {
  const reader = new TableReader(object, bytes.subarray(1))
  for (const columns of tables) reader.table(columns)
  return unseal(object, bytes.subarray(0, bytes.length - reader.rest.length + CRC_BYTES), cpu)
}

function envelopeChecksum(name: string, sealed: Uint8Array, cpu: ChecksumsAndCodecs): number {
  return cpu.crc32c(sealed.subarray(0, -CRC_BYTES), cpu.crc32c(cpu.encodeUtf8(name)))
}

/** A row count, then the columns of each row, all as big-endian int64. */
export function encodeTable<Column extends string>(
  columns: readonly Column[],
  rows: readonly Readonly<Record<Column, number>>[],
): Uint8Array {
  const bytes = new Uint8Array((1 + rows.length * columns.length) * INT64_BYTES)
  const view = viewOf(bytes)
  let position = 0
  const write = (value: number): void => {
    view.setInt32(position, Math.floor(value / 2 ** 32))
    view.setUint32(position + 4, value >>> 0)
    position += INT64_BYTES
  }
  write(rows.length)
  for (const row of rows) for (const column of columns) write(row[column])
  return bytes
}

/** Reads the consecutive tables of a body. */
export class TableReader {
  readonly #object: ObjectIdentity
  readonly #body: Uint8Array
  readonly #view: DataView
  #position = 0

  constructor(object: ObjectIdentity, body: Uint8Array) {
    this.#object = object
    this.#body = body
    this.#view = viewOf(body)
  }

  get rest(): Uint8Array {
    return this.#body.subarray(this.#position)
  }

  table<Column extends string>(columns: readonly Column[]): Record<Column, number>[] {
    const rows: Record<Column, number>[] = []
    for (let left = this.#integer(); left > 0; left--) {
      const row = {} as Record<Column, number>
      for (const column of columns) row[column] = this.#integer()
      rows.push(row)
    }
    return rows
  }

  #integer(): number {
    const at = this.#position
    this.#position += INT64_BYTES
    if (this.#position > this.#body.length) throw damagedObjectError(this.#object, 'ends within a table')
    const value = this.#view.getInt32(at) * 2 ** 32 + this.#view.getUint32(at + 4)
    if (!Number.isSafeInteger(value)) throw damagedObjectError(this.#object, 'has a number beyond 2^53')
    return value
  }
}
