// Access control for /metrics, whose labels reveal all topic and group names (SEC-25, SEC-37).

import { assert } from '../../base/assert.ts'
import type { StaticSettings } from '../../core/metadata/settings/current-settings.ts'
import { authenticationFailed, buildOAuthBearerMessage } from '../../core/security/sasl-messages.ts'
import { fromWireError } from '../../formats/protocol/api.ts'
import type { HttpRequest, HttpResponse } from '../../io/net/transport.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Login } from '../../model/login.ts'
import type { Authenticator, LoginAttempt } from '../../security/authentication/authenticator.ts'
import { certificateGrant, certificateRejectionReason } from '../../security/authentication/grant.ts'
import { remoteIp } from '../../security/common/remote-ip.ts'
import type { SecurityServices } from '../../security/guard.ts'

const LOGIN_REQUIRED_MESSAGE =
  'The metrics need a login: a user and password (Basic, over TLS), a Bearer token or a certificate. metrics.access=anyone opens them.'

export function metricsWithAccessControl(
  { authenticator, authorizer }: SecurityServices,
  { texts }: StaticSettings,
  scrape: () => Promise<HttpResponse>,
): (request: HttpRequest) => Promise<HttpResponse> {
  const isSecured = authenticator.mode === 'required' || authorizer.isOn
  if ((texts['metrics.access'] ?? (isSecured ? 'login' : 'anyone')) === 'anyone') return scrape
  return async (request) => {
    const host = remoteIp({ host: request.host ?? '' })
    try {
      const login = await authenticate(authenticator, request, host)
      const denial = authorizer
        .permissionsFor({ login, host }, 'http', '/metrics')
        .check('describe', 'cluster')
      if (denial !== null) return textResponse(403, fromWireError(denial).message)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      if (error.retriable) return textResponse(503, error.message)
      // Offer Basic only over TLS, because it makes a browser prompt for the password and send it.
      const challenge = request.tls ? 'Basic realm="vltava", charset="UTF-8"' : 'Bearer realm="vltava"'
      return { ...textResponse(401, error.message), headers: { 'WWW-Authenticate': challenge } }
    }
    return scrape()
  }
}

async function authenticate(
  authenticator: Authenticator,
  { tls = null, authorization }: HttpRequest,
  remoteAddress: string,
): Promise<Login> {
  const certified = certificateGrant(tls, authenticator.clock.wallMs())
  if (certified !== null && authorization === undefined) return certified.login
  const sasl = toSaslMessage(authorization ?? '')
  const attempt: LoginAttempt = {
    protocol: 'http',
    remoteAddress,
    tls,
    mechanism: sasl?.mechanism ?? 'none',
    user: null,
  }
  try {
    if (sasl === null) throw authenticationFailed(certificateRejectionReason(tls) ?? LOGIN_REQUIRED_MESSAGE)
    const step = await authenticator.beginSaslExchange(attempt, sasl.message)
    assert('grant' in step, 'PLAIN and OAUTHBEARER have one step')
    return step.grant.login
  } catch (error) {
    authenticator.auditFailure(attempt, error)
    throw error
  }
}

/** null unless the Authorization header is Basic (RFC 7617) or Bearer (RFC 6750). */
function toSaslMessage(
  authorization: string,
): { readonly mechanism: string; readonly message: string } | null {
  const [, scheme, value = ''] = /^(Basic|Bearer) +(\S+)$/i.exec(authorization) ?? []
  if (scheme === undefined) return null
  if (scheme.toLowerCase() === 'bearer')
    return { mechanism: 'OAUTHBEARER', message: buildOAuthBearerMessage(value) }
  return { mechanism: 'PLAIN', message: `\0${Buffer.from(value, 'base64').toString().replace(':', '\0')}` }
}

function textResponse(status: number, line: string): HttpResponse {
  return { status, body: `${line}\n`, contentType: 'text/plain; charset=utf-8' }
}
