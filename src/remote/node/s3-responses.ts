// Reads S3's errors and listings. Their XML is flat and escapes `<` in values, so searching for tags is exact.
import type { ObjectPage } from '../store/object-store.ts'
import type { StoreOperation } from '../store/store-checks.ts'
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
])

const REGION_CODES: ReadonlySet<string | null> = new Set([
  'AuthorizationHeaderMalformed',
  'IllegalLocationConstraintException',
  'InvalidRegion',
  'PermanentRedirect',
])
const TRANSIENT_STATUSES: ReadonlySet<number> = new Set([408, 429, 500, 502, 503, 504])
const TRANSIENT_CODES: ReadonlySet<string | null> = new Set([
  'BadDigest',
  'InternalError',
  'OperationAborted',
  'RequestTimeout',
  'SlowDown',
])
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }

/** null if the body is not an S3 error. Must not be called on the contents of an object. */
export function errorCode(response: HttpResponse): string | null {
  return /<Code>([A-Za-z.]{1,64})<\/Code>/.exec(textOf(response))?.[1] ?? null
}

export function isTransient(response: HttpResponse): boolean {
  return TRANSIENT_STATUSES.has(response.status) || TRANSIENT_CODES.has(errorCode(response))
}

/** Quotes only the code and the region. The rest of an error can echo the request, with its access key id and session token. */
export function describeRefusal(operation: StoreOperation, response: HttpResponse): string {
  const code = errorCode(response)
  return `${response.status}${code === null ? '' : ` ${code}`}. ${REMEDIES.get(code) ?? remedy(operation, response)}`
}

function remedy(operation: StoreOperation, response: HttpResponse): string {
  if (REGION_CODES.has(errorCode(response))) {
    const region = String(
      response.headers['x-amz-bucket-region'] ?? elementText(textOf(response), 'Region') ?? '',
    )
    return `Set remote.storage.s3.region to ${/^[\w-]{1,64}$/.test(region) ? region : 'the region of the bucket'}.`
  }
  if (response.status === 401 || response.status === 403)
    return `The credentials need ${PERMISSIONS[operation]}.`
  if (response.status >= 500 || isTransient(response)) return 'The store is overloaded, full or failing.'
  return 'Check remote.storage.s3.endpoint and remote.storage.s3.path.style.'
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
