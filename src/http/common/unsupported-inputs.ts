// Refuses the headers and parameters that a route does not obey, if ignoring them would give a wrong result. All others are ignored,
// because proxies, caches and webhooks add their own.
import { editDistance } from '../../base/edit-distance.ts'
import { VltavaError } from '../../model/errors.ts'
import { isStreamed, type Reply } from './reply.ts'
import { badRequest, conditionOf, listsTag } from './request.ts'

const WRITES = /^(?:POST|PUT|DELETE) /

/** The operations that refuse, such as `PUT keys`; the names, with `?` before that of a parameter; and the remedy. */
const REFUSALS: readonly (readonly [operations: RegExp, names: string, remedy: string])[] = [
  [/./, 'X-HTTP-Method-Override X-HTTP-Method X-Method-Override ?_method', 'Use that method itself.'],
  [WRITES, 'Content-Range Range ?offset', 'A write always applies to a whole value or stream.'],
  [WRITES, 'If-Unmodified-Since', 'Use If-Match with an ETag.'],
  [WRITES, 'Transfer-Encoding', 'Send the body uncompressed.'],
  [WRITES, '?partition', 'The key chooses the partition.'],
  [/^(?:PUT|DELETE|POST streams)/, '?delay', 'Only a POST to /records can be delayed.'],
  [/^(?:GET|HEAD) keys/, '?offset ?live', 'Read or follow the history of a key at /records?key=.'],
  [/^(?:PUT|DELETE|POST records)/, 'Stream-Seq Producer-Id Producer-Epoch Producer-Seq', 'POST to a stream.'],
  [
    /^(?:POST|PUT) (?!streams)/,
    'Stream-TTL Stream-Expires-At Stream-Closed Stream-Forked-From',
    'Use a stream.',
  ],
]

/** The parameters that an operation obeys, and whose absence is no error. */
const PARAMETERS: Readonly<Record<string, readonly string[]>> = {
  'POST records': ['key', 'delay'],
  'GET records': ['key', 'partition', 'offset', 'live'],
  'GET streams': ['offset', 'live'],
}

export function requireSupportedInputs(request: Request, url: URL, resource: string): void {
  const operation = `${request.method} ${resource}`
  const query = url.searchParams
  for (const [operations, names, remedy] of REFUSALS)
    for (const name of operations.test(operation) ? names.split(' ') : []) {
      const value = name.startsWith('?') ? query.get(name.slice(1)) : request.headers.get(name)
      if (value !== null && !isHarmless(name, value, request))
        throw badRequest(`${request.method} /${resource} does not take this "${name}". ${remedy}`)
    }
  for (const given of query.keys()) {
    const meant = PARAMETERS[operation]?.find((name) => isMisspelling(given.toLowerCase(), name))
    if (meant !== undefined && !query.has(meant))
      throw badRequest(`There is no parameter "${given}". Did you mean "${meant}"?`)
  }
}

function isHarmless(name: string, value: string, { method, headers }: Request): boolean {
  // If-Match takes precedence over a date (RFC 9110, 13.1.4).
  if (name === 'If-Unmodified-Since') return headers.has('if-match')
  // Servers undo no other transfer coding. An override that names the actual method changes nothing.
  return value.toUpperCase() === (name === 'Transfer-Encoding' ? 'CHUNKED' : method)
}

/** Obeys If-Match on a read. A response without an ETag matches only `*`. */
export function requireMatch(request: Request, reply: Reply): Reply {
  if (listsTag(conditionOf(request, 'if-match') ?? '*', reply.headers['etag'])) return reply
  if (isStreamed(reply.body)) reply.body.cancel()
  throw new VltavaError(
    'CONDITION_FAILED',
    'If-Match failed, because the response has another ETag, or none.',
  )
}

/**
 * Whether `given` is `name` with swapped letters, or with one letter more or fewer. A replaced letter or another first letter does not
 * count, because that makes other words, such as `decay` and `alive`.
 */
function isMisspelling(given: string, name: string): boolean {
  if (given[0] !== name[0] || Math.abs(given.length - name.length) > 1) return false
  const sorted = (text: string): string => text.split('').sort().join('')
  return given.length === name.length ? sorted(given) === sorted(name) : editDistance(given, name) === 1
}
