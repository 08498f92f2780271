// Mutual proof of the cluster secret, which itself is never sent. Each node sends an HMAC-SHA256 over a direction label and both
// nodes' node id, incarnation id, cluster id and nonce, so a proof cannot be replayed or reflected. It does not stop a man in the
// middle from altering later messages; only TLS does.
import { assert } from '../../base/assert.ts'
import { concatBytes, viewOf } from '../../base/bytes.ts'
import type { Mac } from '../../base/cpu.ts'
import { type Random, randomBytes } from '../../base/random.ts'
import { NONCE_BYTES } from '../../formats/protocol/hello.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClusterId, IncarnationId, NodeId } from '../../model/ids.ts'
import { CLUSTER_SECRET_MIN_BYTES } from '../../model/limits.ts'

/** Lets the accepting node log that the dialer rejected its proof. */
export const WRONG_SECRET_CLOSE_REASON = 'the proof of the cluster secret is wrong'

export interface HandshakeParticipant {
  readonly nodeId: NodeId
  readonly incarnationId: IncarnationId
  /** As exchanged in hello; null before the cluster is formed. */
  readonly clusterId: ClusterId | null
  readonly nonce: Uint8Array
}

export interface ProofTranscript {
  readonly dialer: HandshakeParticipant
  readonly acceptor: HandshakeParticipant
}

export type Prover = keyof ProofTranscript

const HMAC_LABEL_BY_PROVER: Readonly<Record<Prover, string>> = {
  dialer: 'vltava.v1 proof of the dialer',
  acceptor: 'vltava.v1 proof of the acceptor',
}

export function computeProof(options: {
  readonly mac: Mac
  readonly secret: Uint8Array
  readonly prover: Prover
  readonly transcript: ProofTranscript
}): Uint8Array {
  const { mac, secret, prover, transcript } = options
  const fields = [
    ascii(HMAC_LABEL_BY_PROVER[prover]),
    ...encodeParticipantFields(transcript.dialer),
    ...encodeParticipantFields(transcript.acceptor),
  ]
  // Length-prefix each field to make the encoding unambiguous.
  return mac.hmacSha256(secret, concatBytes(fields.flatMap((field) => [lengthPrefix(field), field])))
}

export function checkClusterSecret(secret: Uint8Array): void {
  if (secret.length >= CLUSTER_SECRET_MIN_BYTES) return
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `The cluster secret has ${secret.length} bytes; at least ${CLUSTER_SECRET_MIN_BYTES} random bytes are needed.`,
  )
}

export function freshNonce(random: Random): Uint8Array {
  return randomBytes(random, NONCE_BYTES)
}

function encodeParticipantFields(participant: HandshakeParticipant): readonly Uint8Array[] {
  const { nodeId, incarnationId, clusterId, nonce } = participant
  return [ascii(String(nodeId)), ascii(incarnationId), ascii(clusterId ?? ''), nonce]
}

function lengthPrefix(field: Uint8Array): Uint8Array {
  const length = new Uint8Array(4)
  viewOf(length).setUint32(0, field.length, true)
  return length
}

function ascii(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    assert(unit < 0x80, 'ids and labels are ASCII')
    bytes[i] = unit
  }
  return bytes
}
