// The subscription and assignment that consumers embed in JoinGroup and SyncGroup. Both start with their version and are never
// flexible. Later versions only append fields, so the decoders accept any version. They throw VltavaError INVALID_REQUEST.
import { Decoder } from '../codec/decode.ts'
import { Encoder } from '../codec/encode.ts'
import {
  array,
  bytes,
  type Decoded,
  type Encodable,
  type Field,
  int16,
  int32,
  list,
  nullable,
  string,
  struct,
} from '../codec/schema.ts'

const VERSION = struct({ version: int16() })

const SUBSCRIPTION = struct({
  version: int16(),
  topics: array(string()),
  userData: nullable(bytes()),
  ownedPartitions: list({ topic: string(), partitions: array(int32()) }, { since: 1 }),
  generationId: int32({ since: 2, default: -1 }),
  rackId: nullable(string({ since: 3 })),
})

const ASSIGNMENT = struct({
  version: int16(),
  partitions: list({ topic: string(), partitions: array(int32()) }),
  userData: nullable(bytes()),
})

export function decodeSubscription(metadata: Uint8Array): Decoded<typeof SUBSCRIPTION> {
  return decode(SUBSCRIPTION, 'The subscription', metadata)
}

export function decodeAssignment(assignment: Uint8Array): Decoded<typeof ASSIGNMENT> {
  return decode(ASSIGNMENT, 'The assignment', assignment)
}

export function encodeSubscription(value: Encodable<typeof SUBSCRIPTION>): Uint8Array {
  return new Encoder().write(SUBSCRIPTION, value, value.version ?? 0, false).toBytes()
}

export function encodeAssignment(value: Encodable<typeof ASSIGNMENT>): Uint8Array {
  return new Encoder().write(ASSIGNMENT, value, value.version ?? 0, false).toBytes()
}

function decode<F extends Field>(schema: F, subject: string, encoded: Uint8Array): Decoded<F> {
  const { version } = new Decoder(encoded, 0, subject, 0, false).read(VERSION)
  return new Decoder(encoded, 0, subject, Math.max(0, version), false).read(schema)
}
