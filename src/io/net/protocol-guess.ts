// Identifies the protocol of a client that connected to the wrong port, for logging.
import { SUBPROTOCOL } from './transport.ts'

type ProtocolGuess = 'TLS' | 'HTTP' | 'a native client' | 'a Kafka client'

/** Enough for the headers of a WebSocket upgrade. */
const SNIFF_BYTES = 1_024

/** @param bytes the first bytes received on a connection */
export function guessProtocol(bytes: Uint8Array): ProtocolGuess | null {
  // A TLS handshake record; all TLS versions send major version 3.
  if (bytes[0] === 0x16 && bytes[1] === 0x03) return 'TLS'
  // The high bytes of a Kafka request's size, API key and API version are zero.
  if (bytes[0] === 0 && (bytes[4] ?? 0) === 0 && (bytes[6] ?? 0) === 0) return 'a Kafka client'
  const text = String.fromCharCode(...bytes.subarray(0, SNIFF_BYTES))
  if (!/^(GET |HEAD|POST|PUT |DELE|OPTI|PATC|CONN|PRI )/.test(text)) return null
  return text.includes(SUBPROTOCOL) ? 'a native client' : 'HTTP'
}
