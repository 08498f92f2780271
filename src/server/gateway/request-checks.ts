// What the gateway reads from a request before a router gets it.
import { showValue } from '../../client/common/options.ts'
import { HttpError } from '../../http/common/reply.ts'
import { badRequest, parameter } from '../../http/common/request.ts'
import { isLoopbackHost, withoutBrackets } from '../../io/net/server-address.ts'

/** URL parsers resolve dot segments and backslashes, and cut at "#". The key would then differ from the one that was sent (HTTP-10). */
const AMBIGUOUS_TARGET_PATTERN = /^[^?]*(?:\\|\/(?:\.|%2e){1,2}(?:[/?]|$))|#/i

export function parseUrl(request: Request, target: string): URL {
  if (AMBIGUOUS_TARGET_PATTERN.test(target))
    throw badRequest('The path has a segment "." or "..", a backslash or "#". Percent-encode the whole key.')
  try {
    return new URL(request.url)
  } catch {
    throw badRequest('The Host header is not a host name or address.')
  }
}

/** null if the request has none. No message quotes it. */
export function bearerTokenOf({ headers, method }: Request, url: URL): string | null {
  const header = headers.get('authorization')
  const inUrl = parameter(url, 'access_token')
  if (inUrl !== null && header !== null)
    throw badRequest('Send the token once: in the Authorization header, or as "access_token".')
  if (inUrl !== null && method !== 'GET')
    throw new HttpError(
      'UNAUTHORIZED',
      '"access_token" is only for GET. Send "Authorization: Bearer <token>".',
    )
  if (inUrl === null && header === null) return null
  const token = inUrl ?? /^Bearer +(.*)$/i.exec(header!)?.[1]
  if (token !== undefined && /^[!-~]+$/.test(token)) return token
  const message = 'The only scheme is Bearer, with one token. Send "Authorization: Bearer <token>".'
  throw new HttpError('UNAUTHORIZED', message)
}

/** A page that points its own name at this machine (DNS rebinding) sends no Origin with a GET, but it does send that name. */
export function requireKnownHost({ hostname }: URL, allowedHosts: readonly string[]): void {
  if (isLoopbackHost(withoutBrackets(hostname)) || allowedHosts.includes(hostname)) return
  const message = `A request for the host ${showValue(hostname)} needs a token. If that is this gateway's name, as behind a proxy, start it with --allow-host.`
  throw new HttpError('FORBIDDEN', message)
}
