// The HTTP methods of `/streams/{path}`. They implement Durable Streams, a protocol for append-only streams that readers can resume,
// without its forks and subscriptions. A stream is stored as the records of one key, its path. The head of a stream is its latest record.
//
// In that protocol, a producer is `[id, epoch, sequence]`, by which a repeated append is recognized. The tail is the position after the
// stream's last data. `store.write` passes the current head to a function, which returns the next record, an error, or `done` if nothing
// has to be written.
import { randomId } from '../../base/random.ts'
import { utcText } from '../../base/utc-text.ts'
import { VltavaError } from '../../model/errors.ts'
import { HTTP_ERRORS, HttpError, type Reply } from '../common/reply.ts'
import { badRequest, type Call, type Methods } from '../common/request.ts'
import { readBody } from '../common/request-body.ts'
import type { ReadServices } from '../reads/partition-cursor.ts'
import type { ReadModes } from '../reads/read-modes.ts'
import { type CreateRequest, decideAppend, decideCreate, tailHeaders } from './stream-decisions.ts'
import { parseAppend, parseCreate, requireSupportedHeaders } from './stream-requests.ts'
import { openStream } from './stream-source.ts'
import type { StreamStore } from './stream-store.ts'

/** 12 characters. */
const STREAM_ID_BYTES = 9

export function streamMethods(store: StreamStore, reads: ReadModes, services: ReadServices): Methods {
  return new Map<string, (call: Call) => Promise<Reply>>([
    ['GET', (call) => reads.serve(call, (offset) => openStream(services, store, call.key, offset))],
    ['HEAD', (call) => describe(store, call)],
    ['PUT', (call) => create(store, call)],
    ['POST', (call) => append(store, call)],
    ['DELETE', (call) => remove(store, call)],
  ])
}

async function describe(store: StreamStore, { key }: Call): Promise<Reply> {
  const head = await store.require(key)
  const { type, ttl, expiresAt } = head.state
  const headers = {
    ...tailHeaders(head),
    'content-type': type,
    ...(ttl !== undefined && { 'stream-ttl': String(ttl) }),
    ...(expiresAt !== undefined && { 'stream-expires-at': utcText(expiresAt) }),
  }
  return { status: 200, headers, body: null }
}

async function create(store: StreamStore, call: Call): Promise<Reply> {
  const id = randomId(store.topic.context.environment.random, STREAM_ID_BYTES)
  const wanted = parseCreate(call.request, await readWrite(call), id)
  await requireRetention(store, wanted)
  const mustBeNew = call.request.headers.has('if-none-match')
  const { head, hasAppended } = await store.write(call.key, (current) =>
    mustBeNew && current !== null ? 'done' : decideCreate(current, wanted),
  )
  if (mustBeNew && !hasAppended)
    throw new VltavaError('CONDITION_FAILED', 'If-None-Match: * failed, because the stream exists.')
  const headers = { ...tailHeaders(head), 'content-type': head.state.type }
  if (!hasAppended) return { status: 200, headers, body: null }
  return { status: 201, headers: { ...headers, location: call.url.origin + call.url.pathname }, body: null }
}

async function append(store: StreamStore, call: Call): Promise<Reply> {
  const wanted = parseAppend(call.request, await readWrite(call))
  const writing = store.write(call.key, (current) => decideAppend(current, wanted))
  const { head, hasAppended } = await writing.catch((thrown: unknown) => {
    // Name the request's own sequence as the expected one. The protocol's official clients take every 409 for a gap in their sequence, and
    // would otherwise repeat the request for ever.
    if (wanted.producer !== null && thrown instanceof HttpError && HTTP_ERRORS[thrown.code] === 409)
      thrown.headers['producer-expected-seq'] ??= String(wanted.producer[2])
    throw thrown
  })
  const headers = tailHeaders(head)
  const producer = wanted.producer && head.state.producers?.find(([id]) => id === wanted.producer![0])
  if (!producer) return { status: 204, headers, body: null }
  headers['producer-epoch'] = String(producer[1])
  headers['producer-seq'] = String(producer[2])
  return { status: hasAppended && wanted.body !== null ? 200 : 204, headers, body: null }
}

async function remove(store: StreamStore, { request, key }: Call): Promise<Reply> {
  requireSupportedHeaders(request)
  await store.delete(key)
  return { status: 204, headers: {}, body: null }
}

/** Checks that the topic can take the write, and returns its body. */
async function readWrite(call: Call): Promise<Uint8Array> {
  const { topic } = call
  requireSupportedHeaders(call.request)
  if ((await topic.view()).isCompacted && (await topic.freshView()).isCompacted) {
    const message = `Topic "${topic.name}" is compacted, so it would keep only the last append of each stream. Use a topic without compaction.`
    throw new HttpError('NOT_A_STREAM', message)
  }
  return await readBody(call, () => topic.requireWrite(call.key, 'update'))
}

/** Refuses a stream that would expire only after the topic's retention has deleted its first records. */
async function requireRetention(store: StreamStore, { ttl, expiresAt }: CreateRequest): Promise<void> {
  const { topic } = store
  const lifetimeMs =
    ttl === undefined ? expiresAt && expiresAt - topic.context.environment.clock.wallMs() : ttl * 1000
  if (lifetimeMs === undefined || !(await topic.view()).expiresRecords) return
  const { configs } = await store.asOwner((owner) => owner.topic.view())
  const retentionMs = Number(configs.get('retention.ms') ?? -1)
  if (retentionMs >= 0 && lifetimeMs > retentionMs)
    throw badRequest(
      `Topic "${topic.name}" keeps records for ${retentionMs / 1000} seconds, so the stream would lose data before it expires. Choose an earlier expiry.`,
    )
}
