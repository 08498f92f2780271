// What the gateway reads from a request before a router gets it.
import { showValue } from '../../client/common/options.ts'
import { HttpError } from '../../http/common/reply.ts'
import { badRequest } from '../../http/common/request.ts'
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

/** A page that points its own name at this machine (DNS rebinding) sends no Origin with a GET, but it does send that name. */
export function requireKnownHost({ hostname }: URL, allowedHosts: readonly string[]): void {
  if (isLoopbackHost(withoutBrackets(hostname)) || allowedHosts.includes(hostname)) return
  const message = `A request for the host ${showValue(hostname)} needs a token. If that is this gateway's name, as behind a proxy, start it with --allow-host.`
  throw new HttpError('FORBIDDEN', message)
}
