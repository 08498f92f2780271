// One HTTP GET, for the keys of an identity provider. It follows no redirect.
import { get } from 'node:https'
import type { TlsCredentials } from '../tls.ts'
import { contextOptionsOf } from './tls-credentials.ts'

export interface HttpGet {
  readonly url: URL
  readonly headers: Headers
  readonly signal: AbortSignal
  readonly maxBytes: number
  /** null: the CAs of Node. */
  readonly trust: TlsCredentials | null
}

interface HttpResult {
  readonly status: number | undefined
  readonly body: AsyncIterable<Uint8Array> | null
}

/** @returns the body of a response with status 200 */
export async function httpGet(request: HttpGet): Promise<Uint8Array> {
  const { status, body } = await send(request)
  const chunks: Uint8Array[] = []
  let bytes = 0
  // The body of a failure is read too, which frees the connection.
  for await (const chunk of body ?? []) {
    bytes += chunk.length
    if (bytes > request.maxBytes) throw new Error(`The response has more than ${request.maxBytes} bytes.`)
    chunks.push(chunk)
  }
  if (status !== 200) throw new Error(`The server responded with HTTP status ${status}.`)
  return Buffer.concat(chunks)
}

/** `fetch` obeys the proxy settings of the process, but takes no CAs. */
function send({ url, headers, signal, trust }: HttpGet): Promise<HttpResult> {
  if (trust === null) return fetch(url, { headers, signal, redirect: 'manual' })
  const options = { ...contextOptionsOf(trust), rejectUnauthorized: true, agent: false, signal }
  return new Promise((resolve, reject) => {
    get(url, { ...options, headers: Object.fromEntries(headers) }, (body) =>
      resolve({ status: body.statusCode, body }),
    ).on('error', reject)
  })
}
