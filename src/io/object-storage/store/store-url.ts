// Parses the URL of an object store: s3://bucket/prefix, file:///directory, or memory://name in tests.
import { VltavaError } from '../../../model/errors.ts'

/** `url` is canonical, and has no trailing slash. `prefix` is empty, or ends in `/`. */
type StoreLocation =
  | { readonly scheme: 'file'; readonly url: string }
  | {
      readonly scheme: 's3' | 'memory'
      readonly url: string
      readonly bucket: string
      readonly prefix: string
    }

/** S3 allows keys of 1,024 bytes, and the longest key below the URL has about 300. */
const URL_LENGTH_MAX = 600
const FORMS = 's3://bucket, s3://bucket/prefix or file:///absolute/directory'

/** Whether each `/`-separated part needs no escaping, and means the same in a URL, a file system and S3. */
export function isValidKey(key: string): boolean {
  return /^[\w-][\w.-]*(\/[\w-][\w.-]*)*$/.test(key)
}

/** Returns the location, or what is wrong with the URL. The problem never quotes the URL, because people put secret keys into URLs. */
export function readStoreUrl(text: string): StoreLocation | { readonly problem: string } {
  if (text.length > URL_LENGTH_MAX) return { problem: `must have at most ${URL_LENGTH_MAX} characters` }
  const [, name = '', rest = ''] = /^(\w+):\/\/(.*?)\/*$/.exec(text.trim()) ?? []
  const scheme = name.toLowerCase()
  const url = `${scheme}://${rest}`
  if (/^(file:\/\/)?[a-z]:[\\/]/i.test(text.trim()))
    return { problem: 'must have three slashes before a drive letter, as in file:///C:/vltava-store' }
  if (scheme === 'file') {
    if (/[?#]|%(?![\da-f]{2})/i.test(rest)) return { problem: 'must write ?, # and % as %3F, %23 and %25' }
    if (rest.startsWith('/')) return { scheme, url }
    return {
      problem: 'must name an absolute directory after three slashes, as in file:///var/backups/vltava',
    }
  }
  if (scheme === 'http' || scheme === 'https')
    return { problem: `must be ${FORMS}; the address of a server belongs in remote.storage.s3.endpoint` }
  if (scheme !== 's3' && scheme !== 'memory') return { problem: `must be ${FORMS}` }
  if (/[@:?]/.test(rest))
    return { problem: 'must have no credentials, port or query; use the remote.storage.s3 settings for them' }
  if (!isValidKey(rest))
    return {
      problem: 'must have a bucket and an optional prefix of letters, digits and -_./, with no leading dots',
    }
  const [bucket = '', ...parts] = rest.split('/')
  return { scheme, url, bucket, prefix: parts.map((part) => `${part}/`).join('') }
}

/** @throws VltavaError INVALID_CONFIG */
export function parseStoreUrl(text: string): StoreLocation {
  const read = readStoreUrl(text)
  if ('problem' in read)
    throw new VltavaError('INVALID_CONFIG', `The URL of an object store ${read.problem}.`)
  return read
}

/** Whether the system may erase the store, by age or at a reboot, while it keeps the data directory. */
export function isTemporaryStore(url: string, dataPath: string): boolean {
  const temporary =
    /^(\/private)?\/(tmp|var\/(tmp|folders)|dev\/shm|run(?!\/media\/))(\/|$)|AppData[\\/]Local[\\/]Temp([\\/]|$)/
  return url.startsWith('file://') && temporary.test(url.slice('file://'.length)) && !temporary.test(dataPath)
}
