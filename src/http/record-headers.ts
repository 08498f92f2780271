// The request headers that are stored with a record, such as a webhook's event type, signature and id.
import { fromByteString } from '../base/byte-string.ts'
import { badRequest } from './common/request.ts'

type TextHeaders = Readonly<Record<string, string>>

export interface HeaderOptions {
  /** Request headers that a write to `/records` or `/keys` stores with its record, under their names in lower case. Default: none. */
  readonly storedHeaders?: readonly string[] | undefined
  /** A request header that counts as `Idempotency-Key` on `/records` and `/keys`, such as `'X-GitHub-Delivery'`. Default: none. */
  readonly idHeader?: string | undefined
}

/** The headers that must not be stored. Every reader of the topic would see the credentials, and Vltava sets the others itself. */
export const UNSTORABLE_HEADERS = 'Authorization, Proxy-Authorization, Cookie, Content-Type and vltava-*'

export const isStorableHeader = (name: unknown): boolean =>
  typeof name === 'string' &&
  /^(?!(?:(?:proxy-)?authorization|cookie|content-type)$|vltava-)[a-z\d][\w.-]*$/i.test(name)

export function idOf(
  { headers }: Request,
  { idHeader = 'Idempotency-Key' }: HeaderOptions,
): string | undefined {
  const standard = headers.get('idempotency-key')
  const id = headers.get(idHeader) ?? standard ?? undefined
  if (id !== (standard ?? id)) throw badRequest(`${idHeader} and Idempotency-Key differ. Give only one id.`)
  const name = standard === null ? idHeader : 'Idempotency-Key'
  if (id === '') throw badRequest(`${name} is empty. Give it a value, or leave it out.`)
  return id
}

export function storedHeadersOf({ headers }: Request, { storedHeaders = [] }: HeaderOptions): TextHeaders {
  const present = storedHeaders.filter((name) => headers.has(name))
  return Object.fromEntries(present.map((name) => [name.toLowerCase(), headers.get(name)!]))
}

/** Restores the bytes that were sent. `Headers` has one character for each, except in runtimes that decode UTF-8. */
export function toHeaderBytes(headers: TextHeaders): Record<string, string | Uint8Array> {
  const restore = (text: string) => (/^[ -~]*$|[\u0100-\uffff]/.test(text) ? text : fromByteString(text))
  return Object.fromEntries(Object.entries(headers).map(([name, text]) => [name, restore(text)]))
}
