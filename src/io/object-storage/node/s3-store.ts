// The ObjectStore for S3 and compatible stores. It uses only the requests on which they all agree: a plain PUT with Content-MD5, GET, a
// single DELETE and ListObjectsV2. Multipart uploads, conditional writes, chunked signatures and the newer checksums differ between them.

import type { Agent as HttpAgent } from 'node:http'
import { Agent as HttpsAgent } from 'node:https'
import { InterruptibleSleep } from '../../../base/async/waiting.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { messageWithCauses } from '../../../base/errors.ts'
import type { Random } from '../../../base/random.ts'
import type { StoreAccess } from '../../../core/metadata/settings/current-settings.ts'
import { VltavaError } from '../../../model/errors.ts'
import { OBJECT_BUFFER_MAX_BYTES } from '../../../model/object-storage/object-limits.ts'
import {
  type BodyChecksum,
  type ByteRange,
  bodyBytes,
  checkKey,
  checkPrefix,
  type ListOptions,
  type ObjectInfo,
  type ObjectPage,
  type ObjectStore,
  refusalError,
  type StoreOperation,
  type StreamedBody,
  shortObjectError,
  unavailableError,
  WHOLE_OBJECT_MAX_BYTES,
} from '../store/object-store.ts'
import { exchange, type HttpResponse, nodeHttp, RangeReads } from './http-exchange.ts'
import { Md5Checksums, md5OnEventLoop, tryStartThread } from './md5-checksums.ts'
import {
  type CredentialOptions,
  type CredentialSource,
  credentialSource,
  reloadingFile,
  type Variables,
} from './s3-credentials.ts'
import {
  describeRefusal,
  errorCode,
  isForbidden,
  isTransient,
  parseListing,
  retryAfterMs,
} from './s3-responses.ts'
import { type WatchedCall, WatchedCalls } from './watched-calls.ts'

const ATTEMPTS = 3
const BACKOFF_MS = 100
/** A call waits this long for the end of a Retry-After. If more is left, it fails without a request. */
const RETRY_WAIT_MAX_MS = 10_000
/** The longest Retry-After that is honored. A wrong header must not stop the uploads for days. */
const RETRY_AFTER_MAX_MS = 300_000
/** Short, because servers close idle connections, and a request on a closed one costs an attempt. */
const IDLE_SOCKET_MS = 4_000
const IDLE_SOCKETS_MAX = 32
/** A page has at most 1,000 keys of 1 KiB. */
const LISTING_MAX_BYTES = 8 * 1024 * 1024
const ERROR_MAX_BYTES = 64 * 1024
/** The signer derives one key per day and secret. */
const SIGNING_KEYS_MAX = 8
const METHODS = { put: 'PUT', get: 'GET', head: 'GET', delete: 'DELETE', list: 'GET' } as const

export interface S3StoreOptions extends CredentialOptions {
  readonly random: Random
  /** The memory limit of the process. Default: none. */
  readonly memoryMaxBytes?: number
}

interface S3Request {
  readonly operation: StoreOperation
  readonly key: string
  readonly query?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Uint8Array | StreamedBody
  readonly responseMaxBytes?: number
  readonly into?: Bytes | undefined
}

interface S3Response extends HttpResponse {
  /** The credentials of the request, to keep them out of errors. */
  readonly secrets: readonly string[]
}

interface BucketAddress {
  /** Ends in a slash. */
  readonly baseUrl: string
  readonly region: string
}

export function bucketAddress(bucket: string, access: StoreAccess, variables: Variables): BucketAddress {
  const region =
    access.region ??
    (variables['AWS_REGION']?.trim() || variables['AWS_DEFAULT_REGION']?.trim() || 'us-east-1')
  const endpoint =
    access.endpoint ?? `https://s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`
  // A wildcard certificate does not cover a name with a dot.
  const isPathStyle = access.isPathStyle ?? (access.endpoint !== null || !/^[a-z\d-]+$/.test(bucket))
  const baseUrl = isPathStyle ? `${endpoint}/${bucket}/` : `${endpoint.replace('://', `://${bucket}.`)}/`
  if (URL.canParse(baseUrl)) return { baseUrl, region }
  throw new VltavaError(
    'INVALID_CONFIG',
    `${baseUrl} is not a valid address. Check the region, or set remote.storage.s3.path.style to true.`,
  )
}

export class S3Store implements ObjectStore {
  readonly url: string
  readonly #prefix: string
  readonly #address: BucketAddress
  readonly #options: S3StoreOptions
  readonly #credentials: CredentialSource
  readonly #readCa: (() => Promise<string>) | null
  readonly #agent: HttpAgent
  readonly #rangeReads: RangeReads
  /** Runs each attempt with a timeout that its progress restarts. `run` resolves to the attempt's `value` or its `failure`. */
  readonly #calls: WatchedCalls
  readonly #checksums: Md5Checksums
  readonly #backoff: InterruptibleSleep
  readonly #signingKeys = new Map<string, ArrayBuffer>()
  readonly #encryptionHeaders: Readonly<Record<string, string>>
  /** The Retry-After in force. It also holds back other calls, because callers have retries of their own. */
  readonly #pauses = new Map<StoreOperation, { readonly untilMs: number; readonly response: S3Response }>()
  #signer: typeof import('aws4fetch') | null = null

  constructor(
    { url, bucket, prefix }: { readonly url: string; readonly bucket: string; readonly prefix: string },
    access: StoreAccess,
    options: S3StoreOptions,
  ) {
    const { clock, variables } = options
    this.url = url
    this.#prefix = prefix
    this.#address = bucketAddress(bucket, access, variables)
    this.#options = options
    this.#credentials = credentialSource(access, options)
    this.#readCa =
      access.caFile === null ? null : reloadingFile('remote.storage.s3.ca.location', access.caFile, clock)
    const Agent = this.#address.baseUrl.startsWith('https:') ? HttpsAgent : nodeHttp().Agent
    this.#agent = new Agent({ keepAlive: true, timeout: IDLE_SOCKET_MS, maxFreeSockets: IDLE_SOCKETS_MAX })
    this.#rangeReads = new RangeReads(this.#agent)
    this.#calls = new WatchedCalls(url, clock, access.timeoutMs)
    this.#encryptionHeaders = encryptionHeaders(access)
    this.#checksums = new Md5Checksums(clock, () => tryStartThread(options.memoryMaxBytes))
    this.#backoff = new InterruptibleSleep(clock)
  }

  async put(key: string, body: Uint8Array | StreamedBody): Promise<void> {
    checkKey(key)
    const request = { operation: 'put', key, body } as const
    const md5 = await this.#calls.run((call) => this.#md5Of(body, call))
    if ('failure' in md5) throw this.#error(request, `${messageWithCauses(md5.failure)}.`)
    // The signature covers Content-MD5, so the body needs no second hash. The ETag is not used: under KMS it is no MD5.
    const headers = {
      ...this.#encryptionHeaders,
      'content-md5': md5.value,
      'content-length': String(bodyBytes(body)),
    }
    const response = await this.#send({ ...request, headers })
    if (!isSuccess(request, response)) throw this.#refusal(request, response)
  }

  startChecksum(): BodyChecksum {
    return this.#checksums.start()
  }

  async get(key: string, range?: ByteRange): Promise<Bytes | null> {
    checkKey(key)
    const request = { operation: 'get', key } as const
    if (range !== undefined) {
      const read = await this.#getRange(request, range)
      if (read === null) return null
      if (read.bytes.length < range.length) throw shortObjectError(this.url, key, range)
      if (read.bytes !== range.into) range.into?.set(read.bytes)
      return range.into ?? read.bytes
    }
    const response = await this.#send({ ...request, responseMaxBytes: WHOLE_OBJECT_MAX_BYTES })
    const { status, headers, body } = response
    if (isMissingKey(response)) return null
    if (status !== 200) throw this.#refusal(request, response)
    if (body === null) throw this.#error(request, `the object has more than ${WHOLE_OBJECT_MAX_BYTES} bytes.`)
    if (headers['content-length'] === undefined && headers['transfer-encoding'] === undefined)
      throw this.#error(request, 'the response has no length, so it may be incomplete. Check any proxy.')
    return body
  }

  /** Reads one byte. A HEAD costs the same, but its 404 may also mean a missing bucket, and it succeeds for an archived object. */
  async head(key: string): Promise<ObjectInfo | null> {
    checkKey(key)
    const read = await this.#getRange({ operation: 'head', key }, { position: 0, length: 1 })
    return read === null ? null : { key, sizeBytes: read.sizeBytes }
  }

  async delete(key: string): Promise<void> {
    checkKey(key)
    const request = { operation: 'delete', key } as const
    const response = await this.#send(request)
    if (!isSuccess(request, response) && !isMissingKey(response)) throw this.#refusal(request, response)
  }

  async list(prefix: string, { token = null, shallow = false }: ListOptions = {}): Promise<ObjectPage> {
    checkPrefix(prefix)
    let query = `list-type=2&prefix=${encodeURIComponent(this.#prefix + prefix)}`
    if (shallow) query += '&delimiter=%2F'
    if (token !== null) query += `&continuation-token=${encodeURIComponent(token)}`
    const request = { operation: 'list', key: prefix, query, responseMaxBytes: LISTING_MAX_BYTES } as const
    const response = await this.#send(request)
    if (!isSuccess(request, response)) throw this.#refusal(request, response)
    const page = parseListing(response, this.#prefix, prefix)
    if (page !== null && (token === null || page.nextToken !== token)) return page
    throw this.#error(request, 'the response is not a valid listing. The store must support ListObjectsV2.')
  }

  close(): void {
    this.#calls.close()
    this.#checksums.close()
    this.#backoff.stop()
    this.#agent.destroy()
  }

  async #md5Of(body: Uint8Array | StreamedBody, call: WatchedCall): Promise<string> {
    let md5 = 'pieces' in body ? (body.checksum ?? null) : null
    // A large body is hashed on another thread. If that fails, a second pass uses the event loop.
    for (let usesThread = bodyBytes(body) > OBJECT_BUFFER_MAX_BYTES; md5 === null; usesThread = false) {
      const checksum = usesThread ? this.startChecksum() : md5OnEventLoop()
      try {
        for await (const slice of call.slices(body, 'checksum')) await checksum.update(slice)
      } finally {
        md5 = await checksum.finish()
      }
    }
    return md5
  }

  /** Returns fewer bytes only if the store says that the object ends there. `sizeBytes` is 0 if it ends before the range. */
  async #getRange(
    request: S3Request,
    { position, length, into }: ByteRange,
  ): Promise<{ readonly bytes: Bytes; readonly sizeBytes: number } | null> {
    const range = `bytes=${position}-${position + length - 1}`
    const response = await this.#send({ ...request, headers: { range }, responseMaxBytes: length, into })
    const { status, headers, body } = response
    if (isMissingKey(response)) return null
    if (status === 416) return { bytes: new Uint8Array(0), sizeBytes: 0 }
    if (status !== 200 && status !== 206) throw this.#refusal(request, response)
    // Some stores respond with 200 if the range covers the whole object.
    const [start, size] =
      status === 200 && headers['content-range'] === undefined
        ? [0, headers['content-length']]
        : (/^bytes (\d+)--?\d+\/(\d+)$/.exec(headers['content-range'] ?? '')?.slice(1) ?? [])
    const sizeBytes = Number(size)
    if (Number(start) === position && body?.length === Math.min(length, sizeBytes - position))
      return { bytes: body, sizeBytes }
    throw this.#error(
      request,
      `the response is not the range ${range}. The store and any proxy must support range requests.`,
    )
  }

  /**
   * Repeats transient responses and network errors, up to ATTEMPTS in all. Resolves to the last response, whatever its status, and throws
   * if the last attempt got none. During a long Retry-After, it sends nothing and resolves to the response that asked for the pause.
   */
  async #send(request: S3Request): Promise<S3Response> {
    const { clock } = this.#options
    for (let attempt = 1; ; attempt++) {
      const pause = this.#pauses.get(request.operation)
      const leftMs = Math.ceil((pause?.untilMs ?? 0) - clock.monotonicMs())
      if (pause !== undefined && leftMs > RETRY_WAIT_MAX_MS) return pause.response
      if (pause !== undefined && leftMs > 0) await this.#backoff.sleep(leftMs)
      const result = await this.#calls.run((call) => this.#attempt(request, call))
      if ('value' in result) {
        const response = result.value
        if (isSuccess(request, response) || !isTransient(response)) return response
        this.#notePause(request.operation, response)
        if (attempt === ATTEMPTS) return response
      } else if (result.failure instanceof VltavaError) {
        throw this.#error(request, `${result.failure.message}.`)
      } else if (attempt === ATTEMPTS) {
        const reason = messageWithCauses(result.failure).trim()
        const remedy = /certificate/i.test(reason)
          ? 'remote.storage.s3.ca.location'
          : `that ${new URL(this.#address.baseUrl).origin} is reachable`
        throw this.#error(request, `${reason}. Check ${remedy}.`)
      }
      await this.#backoff.sleep(this.#options.random.below(BACKOFF_MS * 2 ** attempt))
    }
  }

  #notePause(operation: StoreOperation, response: S3Response): void {
    const { clock } = this.#options
    const delayMs = retryAfterMs(response, clock.wallMs())
    if (delayMs === null) return
    const untilMs = clock.monotonicMs() + Math.min(delayMs, RETRY_AFTER_MAX_MS)
    if (untilMs > (this.#pauses.get(operation)?.untilMs ?? 0))
      this.#pauses.set(operation, { untilMs, response })
  }

  async #attempt(
    { operation, key, query, headers = {}, body, responseMaxBytes = 0, into }: S3Request,
    call: WatchedCall,
  ): Promise<S3Response> {
    const { accessKeyId, secretAccessKey, sessionToken = '' } = await this.#credentials()
    const ca = await this.#readCa?.()
    this.#signer ??= await import('aws4fetch')
    if (this.#signingKeys.size > SIGNING_KEYS_MAX) this.#signingKeys.clear()
    const signed = await new this.#signer.AwsV4Signer({
      method: METHODS[operation],
      url: this.#address.baseUrl + (query === undefined ? this.#prefix + key : `?${query}`),
      headers,
      accessKeyId,
      secretAccessKey,
      sessionToken,
      service: 's3',
      region: this.#address.region,
      cache: this.#signingKeys,
      datetime: new Date(this.#options.clock.wallMs()).toISOString().replaceAll(/[:-]|\.\d+/g, ''),
    }).sign()
    const options = {
      method: signed.method,
      headers: Object.fromEntries(signed.headers),
      agent: this.#agent,
      ca,
    }
    const response = await exchange(
      { url: signed.url, options, body, into, responseMaxBytes: Math.max(responseMaxBytes, ERROR_MAX_BYTES) },
      call,
      this.#rangeReads,
    )
    return { ...response, secrets: [accessKeyId, secretAccessKey, sessionToken] }
  }

  #refusal(request: S3Request, response: S3Response): VltavaError {
    const problem = describeRefusal(request.operation, response, response.secrets)
    return this.#error(request, problem, isForbidden(response) ? refusalError : unavailableError)
  }

  #error({ operation, key }: S3Request, problem: string, toError = unavailableError): VltavaError {
    return toError(this.url, `${operation} of ${key || '/'} failed: ${problem}`)
  }
}

/** The headers for server-side encryption. Only a PUT takes them: S3 refuses a GET that has them, and decrypts by itself. */
function encryptionHeaders({ encryption }: StoreAccess): Record<string, string> {
  if (encryption === undefined) return {}
  const { algorithm, kmsKeyId } = encryption
  if (kmsKeyId === null) return { 'x-amz-server-side-encryption': algorithm }
  if (algorithm === 'AES256')
    throw new VltavaError(
      'INVALID_CONFIG',
      'remote.storage.s3.sse is AES256, which uses no KMS key. Set it to aws:kms, or remove remote.storage.s3.sse.kms.key.id.',
    )
  return {
    'x-amz-server-side-encryption': algorithm,
    'x-amz-server-side-encryption-aws-kms-key-id': kmsKeyId,
  }
}

/** S3 can report an error in the body of a 200. */
function isSuccess({ operation }: S3Request, response: HttpResponse): boolean {
  if (response.status < 200 || response.status > 299) return false
  return (
    operation === 'get' || operation === 'head' || (response.body !== null && errorCode(response) === null)
  )
}

/** Only S3's own code proves that a key is missing: a bare 404 may come from a proxy, and a 403 hides whether the key exists. */
function isMissingKey(response: HttpResponse): boolean {
  return response.status === 404 && errorCode(response) === 'NoSuchKey'
}
