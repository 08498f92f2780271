// An HTTP GET that follows no redirects, for fetching an identity provider's keys.
import { get } from 'node:https'
import type { TlsCredentials } from '../tls.ts'
import { secureContextOptions } from './tls-credentials.ts'

interface HttpGetRequest {
  readonly url: URL
  readonly headers: Headers
  readonly signal: AbortSignal
  readonly maxBytes: number
  /** The CA certificates to trust; null uses Node's default CAs. */
  readonly trustedCas: TlsCredentials | null
}

interface HttpResult {
  readonly status: number | undefined
  readonly body: AsyncIterable<Uint8Array> | null
}

/** Returns the response body; throws unless the status is 200. */
export async function httpGet(request: HttpGetRequest): Promise<Uint8Array> {
  const { status, body } = await send(request)
  const chunks: Uint8Array[] = []
  let bytes = 0
  // Read the body of an error response too, to release the connection.
  for await (const chunk of body ?? []) {
    bytes += chunk.length
    if (bytes > request.maxBytes) throw new Error(`The response has more than ${request.maxBytes} bytes.`)
    chunks.push(chunk)
  }
  if (status !== 200) throw new Error(`The server responded with HTTP status ${status}.`)
  return Buffer.concat(chunks)
}

/** Prefers `fetch`, which honors the proxy settings of the process but does not accept custom CAs. */
function send({ url, headers, signal, trustedCas }: HttpGetRequest): Promise<HttpResult> {
  if (trustedCas === null) return fetch(url, { headers, signal, redirect: 'manual' })
  const options = { ...secureContextOptions(trustedCas), rejectUnauthorized: true, agent: false, signal }
  return new Promise((resolve, reject) => {
    get(url, { ...options, headers: Object.fromEntries(headers) }, (body) =>
      resolve({ status: body.statusCode, body }),
    ).on('error', reject)
  })
}
