// One HTTP request to an S3 store and its response. The exchange belongs to a call of the store (`WatchedCall`): it restarts the call's
// timeout whenever it makes progress, and ends when the call is aborted. `RangeReads` may read the body of a range past Node's HTTP parser.
// Signing and retries are in s3-store.ts.
import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import { type Bytes, concatBytes } from '../../../base/bytes.ts'
import type { StreamedBody } from '../store/object-store.ts'
import { bodyBytes } from '../store/store-checks.ts'
import type { RangeReads } from './range-reads.ts'
import type { WatchedCall } from './watched-calls.ts'

/** An `import` of the module would also load all of `fetch`, at every start of a broker. */
export const nodeHttp = (): typeof import('node:http') => process.getBuiltinModule('node:http')

/** Less than this is no progress, so that a trickling response times out too. */
const PROGRESS_MIN_BYTES = 16 * 1024
const BROKEN_RESPONSE = 'the connection broke during the response'

export interface HttpRequest {
  readonly url: URL
  readonly options: RequestOptions
  readonly body: Uint8Array | StreamedBody | undefined
  readonly responseMaxBytes: number
  /** A buffer that may receive the body, if the response is a 206 (Partial Content) of exactly the buffer's length. */
  readonly into: Bytes | undefined
}

export interface HttpResponse {
  readonly status: number
  /** The Content-Length of a 206 may have been replaced (range-reads.ts). */
  readonly headers: IncomingHttpHeaders
  /** null if it exceeds `responseMaxBytes`. */
  readonly body: Bytes | null
}

/** Sends one request, and reads its whole response. Follows no redirect. */
export function exchange(
  { url, options, body, responseMaxBytes, into }: HttpRequest,
  call: WatchedCall,
  rangeReads: RangeReads,
): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    call.signal.throwIfAborted()
    const request = (url.protocol === 'https:' ? httpsRequest : nodeHttp().request)(url, options)
    call.signal.addEventListener('abort', () => request.destroy())
    let rangeBody: Bytes | null = null
    let reportedBytes: number | null = null
    const onProgress = (receivedBytes: number): void => {
      if (reportedBytes !== null && receivedBytes - reportedBytes < PROGRESS_MIN_BYTES) return
      reportedBytes = receivedBytes
      call.progress()
    }
    const onBody = (bytes: Bytes): void => {
      rangeBody = bytes
    }
    rangeReads.receive(request, { maxBytes: responseMaxBytes, into, onProgress, onBody })
    request.on('error', (cause) =>
      reject(reportedBytes === null ? cause : new Error(BROKEN_RESPONSE, { cause })),
    )
    request.on('response', (response) => {
      onProgress(0)
      const { statusCode: status = 0, headers } = response
      readBody(response, responseMaxBytes, onProgress).then((bytes) => {
        const isSent = request.writableEnded
        if (!isSent && status < 300) reject(new Error('the server reported success before it had the body'))
        else resolve({ status, headers, body: rangeBody ?? bytes })
        if (!isSent || bytes === null) request.destroy()
      }, reject)
    })
    if (body === undefined) request.end()
    else writeBody(request, body, call).catch(reject)
  })
}

/** Withholds the last byte until the body has ended, so that a body that throws at its very end stores nothing. */
async function writeBody(
  request: ClientRequest,
  body: Uint8Array | StreamedBody,
  call: WatchedCall,
): Promise<void> {
  let leftBytes = bodyBytes(body)
  let lastByte = new Uint8Array(0)
  let resume = (): void => {}
  // Node drops the callbacks of writes if the connection is never established.
  request.on('close', () => resume())
  for await (const slice of call.slices(body, 'send')) {
    if (request.destroyed) return
    leftBytes -= slice.length
    if (leftBytes === 0) lastByte = Uint8Array.of(slice.at(-1)!)
    // Wait for each write, because the body may reuse its buffer.
    await new Promise<void>((written) => {
      resume = written
      request.write(leftBytes === 0 ? slice.subarray(0, -1) : slice, () => written())
    })
  }
  if (!request.destroyed) request.end(lastByte)
}

function readBody(
  response: IncomingMessage,
  maxBytes: number,
  onProgress: (receivedBytes: number) => void,
): Promise<Bytes | null> {
  return new Promise((resolve, reject) => {
    response.on('error', () => reject(new Error(BROKEN_RESPONSE)))
    const declared = response.headers['content-length']
    if (Number(declared) > maxBytes) return resolve(null)
    // This buffer is not zeroed, so only its received part may be returned.
    const whole =
      declared === undefined ? null : new Uint8Array(Buffer.allocUnsafeSlow(Number(declared)).buffer)
    const chunks: Uint8Array[] = []
    let receivedBytes = 0
    response.on('data', (chunk: Buffer) => {
      if (receivedBytes + chunk.length > maxBytes) return resolve(null)
      if (whole === null) chunks.push(new Uint8Array(chunk))
      else whole.set(chunk, receivedBytes)
      receivedBytes += chunk.length
      onProgress(receivedBytes)
    })
    response.on('end', () => resolve(whole?.subarray(0, receivedBytes) ?? concatBytes(chunks)))
  })
}
