// Reads S3's errors and listings. Their XML is flat and escapes `<` in values, so searching for tags is exact.
import type { ObjectPage, StoreOperation } from '../store/object-store.ts'
import { isValidKey } from '../store/store-url.ts'
import type { HttpResponse } from './http-exchange.ts'

const PERMISSIONS: Readonly<Record<StoreOperation, string>> = {
  put: 's3:PutObject',
  get: 's3:GetObject and s3:ListBucket',
  head: 's3:GetObject and s3:ListBucket',
  delete: 's3:DeleteObject',
  list: 's3:ListBucket',
}

const REMEDIES: ReadonlyMap<string | null, string> = new Map([
  ['InvalidAccessKeyId', 'The store does not know the access key id. Check the credentials.'],
  ['SignatureDoesNotMatch', 'The secret access key is wrong, or a proxy changes the requests.'],
  ['ExpiredToken', 'The session token has expired. Renew the credentials.'],
  ['InvalidToken', 'The session token is wrong. Renew the credentials.'],
  ['NoSuchBucket', 'The bucket does not exist. Create it, or correct the URL.'],
  ['InvalidBucketName', 'The name of the bucket is not valid. Correct the URL.'],
  [
    'RequestTimeTooSkewed',
    "The clocks of the broker and the store differ too much. Correct the broker's clock.",
  ],
  ['InvalidObjectState', 'The object is archived. Restore it, and exempt this prefix from lifecycle rules.'],
  ['BadDigest', 'The body was damaged on its way to the store.'],
  ['AllAccessDisabled', 'The provider has disabled the bucket or the account. Contact the provider.'],
  ['AccountProblem', 'The provider has disabled the bucket or the account. Contact the provider.'],
  ['EntityTooLarge', 'The store limits the size of an object. Lower remote.log.object.bytes.'],
])

/** Stores report these causes under many codes, often plain AccessDenied. So the message is searched too; the first match counts. */
const CAUSES: readonly (readonly [RegExp, string])[] = [
  [
    /\bKMS\b|KMS[A-Z]/i,
    'Check that the KMS key exists and is enabled, that the credentials have kms:GenerateDataKey and kms:Decrypt on it, and remote.storage.s3.sse.kms.key.id.',
  ],
  [/encryption/i, "Set remote.storage.s3.sse to what the bucket's policy requires and the store supports."],
  [
    /object.?lock|retention|retained|\bWORM\b|legal.?hold|immutab/i,
    'An object lock or a retention policy protects the object until its period ends.',
  ],
  [
    /quota|storage.?full|insufficient.?storage|cap.?exceeded/i,
    'The bucket or the account has reached a quota, or the store is full. Raise the quota, or free some space.',
  ],
]
const MESSAGE_MAX_CHARACTERS = 400

const REGION_CODES: ReadonlySet<string | null> = new Set([
  'AuthorizationHeaderMalformed',
  'IllegalLocationConstraintException',
  'InvalidRegion',
  'PermanentRedirect',
  'TemporaryRedirect',
  'Redirect',
])
const TRANSIENT_STATUSES: ReadonlySet<number> = new Set([408, 429, 500, 502, 503, 504])
const TRANSIENT_CODES: ReadonlySet<string | null> = new Set([
  'BadDigest',
  'InternalError',
  'KMS.ThrottlingException',
  'OperationAborted',
  'RequestTimeout',
  'SlowDown',
  'ThrottlingException',
])
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }

/** null if the body is not an S3 error. Must not be called on the contents of an object. */
export function errorCode(response: HttpResponse): string | null {
  return /<Code>([\w.-]{1,64})<\/Code>/.exec(textOf(response))?.[1] ?? null
}

export function isTransient(response: HttpResponse): boolean {
  return TRANSIENT_STATUSES.has(response.status) || TRANSIENT_CODES.has(errorCode(response))
}

/** Whether the store's policy forbids the request, as opposed to a failure that would hit every request. */
export function isForbidden(response: HttpResponse): boolean {
  const code = errorCode(response)
  if (isTransient(response) || REMEDIES.has(code) || REGION_CODES.has(code)) return false
  return [400, 403, 405, 409, 412, 423].includes(response.status)
}

/** The time that Retry-After asks for, in seconds or as a date; null without a valid one. */
export function retryAfterMs({ headers }: HttpResponse, wallMs: number): number | null {
  const value = headers['retry-after']?.trim() ?? ''
  if (/^\d+(\.\d+)?$/.test(value)) return Number(value) * 1_000
  // The store's own clock, if it sends it, cancels any skew.
  const delayMs = /^[A-Z][a-z]{2}/.test(value)
    ? Date.parse(value) - (Date.parse(headers.date ?? '') || wallMs)
    : Number.NaN
  return Number.isNaN(delayMs) ? null : Math.max(0, delayMs)
}

/**
 * The store's status, code and message, and a remedy.
 * @param secrets of the request, which an error can echo
 */
export function describeRefusal(
  operation: StoreOperation,
  response: HttpResponse,
  secrets: readonly string[],
): string {
  const code = errorCode(response)
  const message = printableMessage(elementText(textOf(response), 'Message') ?? '', secrets)
  const status = `${response.status}${code === null ? '' : ` ${code}`}${message === '' ? '' : ` (${JSON.stringify(message)})`}`
  return `${status}. ${REMEDIES.get(code) ?? remedy(operation, response, `${code} ${message}`)}`
}

function printableMessage(message: string, secrets: readonly string[]): string {
  let text = message
  for (const secret of secrets.filter((each) => each !== '').sort((a, b) => b.length - a.length))
    text = text.replaceAll(secret, '***').replaceAll(encodeURIComponent(secret), '***')
  return text
    .replaceAll(/[A-Za-z\d+/%=]{64,}/g, '***')
    .replaceAll(/[\s\p{C}]+/gu, ' ')
    .trim()
    .slice(0, MESSAGE_MAX_CHARACTERS)
}

function remedy(operation: StoreOperation, response: HttpResponse, text: string): string {
  const { status, headers } = response
  const region = String(headers['x-amz-bucket-region'] ?? elementText(textOf(response), 'Region') ?? '')
  const isRedirect = status >= 300 && status < 400
  if (REGION_CODES.has(errorCode(response)) || (isRedirect && region !== ''))
    return `The bucket is in another region. Set remote.storage.s3.region to ${/^[\w-]{1,64}$/.test(region) ? region : 'the region of the bucket'}.`
  if (isRedirect)
    return 'The store redirects the request, and brokers follow no redirect. Set remote.storage.s3.endpoint and remote.storage.s3.region to those of the bucket.'
  // The name of a role or a bucket says nothing about the cause.
  const words = `${text.replaceAll(/arn:\S+/g, '')} ${status === 507 ? 'storage full' : ''}`
  const cause = CAUSES.find(([pattern]) => pattern.test(words))
  if (cause !== undefined) return cause[1]
  if (status === 401 || status === 403)
    return `The credentials need ${PERMISSIONS[operation]}, and no policy of the bucket may deny it.`
  if (status === 429 || errorCode(response) === 'SlowDown') return 'The store limits the rate of requests.'
  if (status >= 500 || isTransient(response)) return 'The store is overloaded, full or failing.'
  return errorCode(response) === null
    ? 'Check remote.storage.s3.endpoint and remote.storage.s3.path.style.'
    : "Look that code up in the store's manual."
}

/**
 * Skips keys that no broker can have written, such as the folder placeholders of web consoles.
 * @returns null unless the response is a complete ListObjectsV2 result, since a partial one must not pass as the last page
 */
export function parseListing(response: HttpResponse, storePrefix: string, prefix: string): ObjectPage | null {
  const xml = textOf(response)
  const isTruncated = elementText(xml, 'IsTruncated')
  const nextToken = isTruncated === 'true' ? elementText(xml, 'NextContinuationToken') : null
  if (!xml.includes('</ListBucketResult>') || (isTruncated !== 'false' && !nextToken)) return null
  const objects = elements(xml, 'Contents').map((entry) => ({
    key: elementText(entry, 'Key') ?? '',
    sizeBytes: Number(elementText(entry, 'Size') ?? Number.NaN),
  }))
  const directories = elements(xml, 'CommonPrefixes').flatMap((entry) =>
    elements(entry, 'Prefix').map(unescapeXml),
  )
  const names = [...objects.map(({ key }) => key), ...directories]
  if (!names.every((name) => name.startsWith(storePrefix + prefix))) return null
  if (!objects.every(({ sizeBytes }) => Number.isSafeInteger(sizeBytes))) return null
  return {
    objects: objects
      .filter(({ key }) => isValidKey(key))
      .map(({ key, sizeBytes }) => ({ key: detached(key.slice(storePrefix.length)), sizeBytes })),
    directories: directories
      .filter((name) => isValidKey(name.slice(0, -1)))
      .map((name) => detached(name.slice(storePrefix.length))),
    nextToken,
  }
}

/** A substring would keep the whole page in memory. */
function detached(text: string): string {
  return Buffer.from(text).toString()
}

function textOf({ body }: HttpResponse): string {
  return body === null ? '' : new TextDecoder().decode(body)
}

function elements(xml: string, name: string): string[] {
  return xml
    .split(`<${name}>`)
    .slice(1)
    .map((rest) => rest.split(`</${name}>`, 1)[0]!)
}

function elementText(xml: string, name: string): string | null {
  const [first] = elements(xml, name)
  return first === undefined ? null : unescapeXml(first)
}

function unescapeXml(text: string): string {
  return text.replaceAll(
    /&(amp|lt|gt|quot|apos|#\d{1,5}|#x[\da-fA-F]{1,4});/g,
    (_, name: string) => ENTITIES[name] ?? String.fromCodePoint(Number(`0${name.slice(1)}`)),
  )
}
