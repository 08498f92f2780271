// A client's hello travels in its WebSocket upgrade request, which saves each connection a round trip (ADR 106). It is offered as
// a subprotocol, because that is the only header that a browser can set.
import { fromBase64Url, toBase64Url } from '../../base/bytes.ts'
import { SUBPROTOCOL } from './transport.ts'

/** A node that selects this has taken the hello. Any other gets it as the first message. */
export const EARLY_HELLO_SUBPROTOCOL: string = `${SUBPROTOCOL}.early`
const HELLO_PREFIX = 'vltava.hello.'
/** Far below the header limits of proxies. */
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
