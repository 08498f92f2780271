// The first request of every connection is `hello`. A client puts it into its WebSocket upgrade request, which saves a round trip (ADR
// 106). This early hello is encoded as the name of a WebSocket subprotocol, because that is the only header that a browser can set.
import { fromBase64Url, toBase64Url } from '../../base/bytes.ts'
import { SUBPROTOCOL } from './transport.ts'

/** A node selects this subprotocol to say that it has taken the early hello. Otherwise the client sends the hello as its first message. */
export const EARLY_HELLO_SUBPROTOCOL: string = `${SUBPROTOCOL}.early`
const HELLO_PREFIX = 'vltava.hello.'
/** A larger hello is not sent early. This size is far below the header limits of proxies. */
const HELLO_MAX_BYTES = 384
const BASE64_URL = /^(?:[\w-]{4})*[\w-]{2,4}$/

/** The plain subprotocol comes first, for a proxy that selects one without asking the node. */
export function subprotocolsOffering(hello: Uint8Array): string[] {
  return hello.length > HELLO_MAX_BYTES
    ? [SUBPROTOCOL]
    : [SUBPROTOCOL, EARLY_HELLO_SUBPROTOCOL, HELLO_PREFIX + toBase64Url(hello)]
}

export function earlyHelloIn(subprotocols: readonly string[]): Uint8Array | undefined {
  const text = subprotocols.find((name) => name.startsWith(HELLO_PREFIX))?.slice(HELLO_PREFIX.length) ?? ''
  const isValid = text.length <= (4 * HELLO_MAX_BYTES) / 3 && BASE64_URL.test(text)
  return isValid && subprotocols.includes(EARLY_HELLO_SUBPROTOCOL) ? fromBase64Url(text) : undefined
}
