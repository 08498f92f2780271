// The `tls` option of `createClient`. Error messages never include its values, which could be a private key.

import type { TlsCredentials } from '../../io/net/tls.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Option } from './options.ts'

/** The supported subset of Node's `tls.connect` options. Not available in browsers. */
export interface ClientTls {
  /** The root or intermediate CAs to trust, in PEM. Default: Node's CAs. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined
  /** The client certificate and its intermediates, in PEM. */
  readonly cert?: string | Uint8Array | undefined
  /** The private key of `cert`, in PEM and without a passphrase. */
  readonly key?: string | Uint8Array | undefined
  /** The name to verify every broker's certificate against, also sent as SNI. Default: the host connected to. */
  readonly servername?: string | undefined
}

export const TLS_OPTION: Option<boolean | ClientTls | undefined> = {
  fallback: { value: undefined },
  allowed: 'true, false or { ca, cert, key }',
  check: (value) =>
    typeof value === 'boolean' ||
    (typeof value === 'object' && value !== null && !(Symbol.iterator in value)),
  isSecret: true,
}

export interface ResolvedTls {
  /** Whether every connection must use TLS. undefined selects the client's default. */
  readonly isRequired: boolean | undefined
  readonly credentials: TlsCredentials
}

export function resolveTls(option: boolean | ClientTls | undefined): ResolvedTls {
  if (option === undefined || typeof option === 'boolean') return { isRequired: option, credentials: {} }
  const credentials: Record<string, string> = {}
  for (const [name, value] of Object.entries(option)) {
    if (value === undefined) continue
    if (!['ca', 'cert', 'key', 'servername'].includes(name))
      throw invalidTlsOptionError(`there is no option "tls.${name}"; there are ca, cert, key, servername`)
    credentials[name] = name === 'servername' ? checkedServername(value) : pemText(name, value)
  }
  return { isRequired: true, credentials }
}

function checkedServername(value: unknown): string {
  if (typeof value === 'string' && /^(?:[\w.-]{0,253}|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i.test(value))
    return value
  throw invalidTlsOptionError(
    'option "tls.servername" must be a host name without a scheme or port, such as broker.example.com',
  )
}

/** Concatenates PEM entries. Each is checked, because a file path among them would be silently skipped like a comment. */
function pemText(name: string, value: unknown): string {
  const isList = Array.isArray(value) && value.length > 0
  const texts = (isList ? value : [value]).map((entry: unknown, i) => {
    const text = ArrayBuffer.isView(entry) ? new TextDecoder().decode(entry as Uint8Array) : entry
    // Zero bytes are ignored so that a UTF-16 PEM file is recognized too.
    if (typeof text === 'string' && /[-\u2010-\u2015\u2212]BEGIN/.test(text.replaceAll('\0', ''))) return text
    const option = isList ? `tls.${name}[${i}]` : `tls.${name}`
    throw invalidTlsOptionError(
      `option "${option}" must be the content of a PEM file, as readFileSync(path) gives it`,
    )
  })
  return texts.join('\n')
}

export function rejectNodeOnlyTlsOptions({ credentials }: ResolvedTls): void {
  if (Object.keys(credentials).length === 0) return
  throw invalidTlsOptionError(
    'only Node takes tls.ca, tls.cert, tls.key and tls.servername; give tls: true, and install the certificates in the browser (Bun: NODE_EXTRA_CA_CERTS)',
  )
}

function invalidTlsOptionError(problem: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `createClient: ${problem}.`)
}
