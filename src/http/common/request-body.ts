// Reads the body of a request into memory, within the topic's size limit and the memory budget that all bodies share (budgets.ts). A sender
// without permission must not be able to occupy that budget, so the permission to write is checked before a large or slow body is read on.
import { deferred } from '../../base/async/promises.ts'
import { concatBytes } from '../../base/bytes.ts'
import type { Clock } from '../../base/clock.ts'
import type { TopicView } from '../../client/cluster/cluster-view.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { REQUEST_TIMEOUT_MS, type Upload } from './budgets.ts'
import { HttpError } from './reply.ts'
import { badRequest, type Call } from './request.ts'

/** The only methods of a body's reader that this file uses. The gateway's own reader has no others. */
export type BodyReader = Pick<ReadableStreamDefaultReader<Uint8Array>, 'read' | 'cancel'>

/** Checks a body that has reached this size, or is late. Rejects if it is too large, or if its sender may not write. */
type Admit = (bytes: number, isLate?: boolean) => Promise<void>

/** The memory that each write reserves besides its body, so that the budget also limits the number of small writes. */
const WRITE_OVERHEAD_BYTES = 4096

/** An upload that takes longer gives way to new ones when memory is short. */
const SLOW_UPLOAD_MS = 1_000

/**
 * A body within these limits is read without a prior check of the permission. It costs less than the round trip for that check, and the
 * brokers check the write itself in any case.
 */
const UNCHECKED_BODY = { maxBytes: 32 * 1024, maxMs: 100 } as const

/** How much of a refused body is read, so that its connection stays usable. */
const DISCARDED_MAX_BYTES = 64 * 1024 * 1024

/** Stops at the first byte beyond the topic's limit. Calls `requirePermission` unless the body is small and arrives at once. */
export async function readBody(
  call: Call<string | null>,
  requirePermission: () => Promise<void> = () => call.topic.requireWrite(call.key),
): Promise<Uint8Array> {
  const { headers, bodyUsed } = call.request
  const announcedBytes = Number(headers.get('content-length'))
  if ((headers.get('content-encoding') ?? 'identity').toLowerCase() !== 'identity')
    throw new HttpError('UNSUPPORTED_ENCODING', 'Send the body uncompressed, without Content-Encoding.')
  let view = await call.topic.view()
  let permission: Promise<void> | undefined
  const admit: Admit = async (bytes, isLate = false) => {
    // The limit may have been raised a moment ago.
    if (bytes > view.maxMessageBytes) view = await call.topic.freshView()
    if (bytes > view.maxMessageBytes) throw new HttpError('BODY_TOO_LARGE', tooLargeMessage(view))
    if (isLate || bytes > UNCHECKED_BODY.maxBytes) permission ??= requirePermission()
    await permission
  }
  await admit(announcedBytes)
  if (bodyUsed) throw consumedError()
  // A *mounted* handler runs inside the user's own server, whose other code may have read a part of the body, or whose adapter may cut it
  // short.
  const findHarm = call.isMounted && announcedBytes === 0 ? watchBody(call.request) : null
  const body = await receive(call, admit)
  const harm = body.length < announcedBytes ? 'consumed' : findHarm?.(body)
  if (harm) throw harm === 'consumed' ? consumedError() : incompleteError()
  return body
}

/**
 * Collects the parts of the body, and reserves memory for each. It ends with the last part or with `refuse`, whichever first removes the
 * upload from `budgets.uploads`. After a refusal, a mounted handler reads and discards the rest, and any other cancels the body.
 */
function receive(call: Call<string | null>, admit: Admit): Promise<Uint8Array> {
  const { request, memory, budgets, isMounted } = call
  const { clock } = call.topic.context.environment
  const reader: BodyReader | undefined = request.body?.getReader()
  const { promise, resolve, reject } = deferred<Uint8Array>()
  /** null once the request is refused. */
  let parts: Uint8Array[] | null = []
  let length = 0
  const refuse = (error: unknown): void => {
    if (!budgets.uploads.delete(upload)) return
    parts = null
    memory.resize(0)
    reject(error)
    // An adapter stops reading its connection if the body is cancelled, so the next request on it would hang.
    if (!isMounted) reader?.cancel().catch(() => {})
  }
  const cutOff = (): void => refuse(new HttpError('BUSY', 'The server has too many slow uploads. Try again.'))
  const upload: Upload = { memory, startMs: clock.monotonicMs(), cutOff }
  // The first timer checks the permission of a body that is late. It then sets the second, which refuses the body.
  let timer = clock.setTimer(UNCHECKED_BODY.maxMs, () => {
    const late = `The body did not arrive within ${REQUEST_TIMEOUT_MS / 1000} seconds.`
    const leftMs = REQUEST_TIMEOUT_MS - UNCHECKED_BODY.maxMs
    timer = clock.setTimer(leftMs, () => refuse(new HttpError('BODY_TIMED_OUT', late)))
    admit(0, true).catch(refuse)
  })
  const hold = (bytes: number): void => {
    try {
      reserve(budgets.uploads, upload, bytes, clock)
    } catch (thrown) {
      refuse(thrown)
    }
  }
  const keep = async (part: Uint8Array): Promise<void> => {
    await admit(length).catch(refuse)
    if (parts !== null) hold(part.length)
    // Merge the parts now and then. If a sender sends one byte at a time, each part costs far more memory than its bytes.
    if (parts !== null && parts.push(part) > 1024) parts = [concatBytes(parts)]
  }
  const readAll = async (): Promise<void> => {
    hold(WRITE_OVERHEAD_BYTES)
    for (let next = await reader?.read(); next?.done === false; next = await reader!.read()) {
      length += next.value.length
      if (parts !== null) await keep(next.value)
      else if (length > DISCARDED_MAX_BYTES) return await reader!.cancel()
    }
    if (budgets.uploads.delete(upload)) resolve(concatBytes(parts!))
  }
  budgets.uploads.add(upload)
  readAll().catch(() => {
    const wasConsumed = isMounted && length === 0 && !request.signal.aborted
    refuse(wasConsumed ? consumedError() : incompleteError())
  })
  return promise.finally(() => timer.cancel())
}

/**
 * Reserves memory for more bytes of an upload. If the budget is full and this upload is not slow itself, it first cuts off slow uploads of
 * the callers that hold at least as much as its own. That includes its own caller, because several users can count as one caller, as they
 * do behind a proxy.
 */
function reserve(uploads: Set<Upload>, { memory, startMs }: Upload, bytes: number, clock: Clock): void {
  const { budget, caller } = memory
  for (const other of uploads) {
    if (budget.fits(bytes, caller)) break
    const slowBeforeMs = clock.monotonicMs() - SLOW_UPLOAD_MS
    if (startMs < slowBeforeMs || other.startMs >= slowBeforeMs) break
    if (budget.heldBy(other.memory.caller) >= budget.heldBy(caller)) other.cutOff()
  }
  memory.addNow(bytes)
}

export function tooLargeMessage({ name, maxMessageBytes }: TopicView): string {
  const raise = `, or raise the limit: vltava config alter --topic ${name} --set max.message.bytes=8MiB`
  return `The body, with its key and headers, takes more than ${maxMessageBytes} bytes, the max.message.bytes of the topic. Send less at a time (the IdempotentProducer of Durable Streams has the option maxBatchBytes)${maxMessageBytes < BATCH_ABSOLUTE_MAX_BYTES ? raise : '.'}`
}

function incompleteError(): HttpError {
  return badRequest('The body ended before it was complete.')
}

function consumedError(): HttpError {
  return new HttpError(
    'INTERNAL_ERROR',
    'The body was read before the handler got it. Mount the handler before any body parser or other reader of the body, and read only request.clone() in your own code. Send an empty body with Content-Length: 0.',
  )
}

/**
 * Detects a body that has reached the handler incomplete. In a Node framework, an adapter turns Node's request into a web `Request`. It can
 * end the body without an error although a middleware has already consumed some of its bytes, or an HTTP/2 sender has reset the stream. The
 * handler would then store a part as the whole. Without a Content-Length, only indirect signs reveal that.
 *
 * Call this before the body is read. Then call the returned function with the body, to learn what has cut it short, if anything.
 */
export function watchBody(request: Request): (body: Uint8Array) => 'consumed' | 'reset' | null {
  const { headers } = request
  const node = nodeRequestOf(request as AdaptedRequest)
  const hadData = node?.readableDidRead
  return (body) => {
    const signal = resetSignalOf(request)
    if (signal !== null && (signal.aborted || node?.aborted)) return 'reset'
    // One listener is the adapter's, which may have begun to read for request.clone().
    if (hadData && node!.listenerCount('data') > 1) return 'consumed'
    // A parser reads only a body that has a type.
    const mayBeParsed = hadData ?? (headers.has('transfer-encoding') && headers.has('content-type'))
    return body.length === 0 && mayBeParsed ? 'consumed' : null
  }
}

/**
 * The abort signal of a POST or PUT that has neither a length nor a transfer coding, as HTTP/2 allows; otherwise null. Deno aborts the
 * signal only if it was accessed before the body was read.
 */
export function resetSignalOf(request: Request): AbortSignal | null {
  const { method, headers } = request
  const isFramed = headers.has('content-length') || headers.has('transfer-encoding')
  return isFramed || (method !== 'POST' && method !== 'PUT') ? null : request.signal
}

interface NodeRequest {
  readonly aborted: boolean
  readonly readableDidRead: boolean
  listenerCount(event: string): number
}

type AdaptedRequest = Request & Record<symbol, unknown> & { runtime?: { node?: { req: unknown } } }

/** srvx keeps Node's own request in `runtime`, Hono's adapter under a symbol, and whatwg-node in the body. */
function nodeRequestOf(request: AdaptedRequest): NodeRequest | undefined {
  const isNodeRequest = (value: unknown): value is NodeRequest =>
    typeof value === 'object' && value !== null && 'readableDidRead' in value && 'aborted' in value
  const symbols = Object.getOwnPropertySymbols(request)
  const own = [request.runtime?.node?.req, ...symbols.map((symbol) => request[symbol])].find(isNodeRequest)
  return own ?? [(request.body as { readable?: unknown } | null)?.readable].find(isNodeRequest)
}
