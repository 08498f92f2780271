// SASL for the small Kafka client of `vltava migrate`. In `[api, min, max]`, the numbers are the range of API versions that a request fits.
import { randomUUID } from 'node:crypto'
import { ScramClient } from '../../client/common/scram-client.ts'
import { buildClientFirst, buildOAuthBearerMessage } from '../../core/security/sasl-messages.ts'
import { saslAuthenticateApi, saslHandshakeApi } from '../../formats/kafka-wire/apis/security.ts'
import { createNodeHashing } from '../../io/platform/node/node-crypto.ts'
import { VltavaError } from '../../model/errors.ts'
import type { KafkaConnection } from './connection.ts'
import type { Sasl } from './endpoint.ts'

const UNSUPPORTED_SASL_MECHANISM = 33

/**
 * Authenticates a new Kafka connection with SASL. It never reauthenticates: the broker closes the connection when the session expires, and
 * the next request logs in on a new connection.
 */
export async function logIn(connection: KafkaConnection, sasl: Sasl): Promise<void> {
  const refused = (reason: string): VltavaError =>
    new VltavaError(
      'SASL_AUTHENTICATION_FAILED',
      `${connection.peer} refused the login with ${sasl.mechanism}: ${reason}`,
    )
  const { errorCode, mechanisms } = await connection.send([saslHandshakeApi, 1, 1], {
    mechanism: sasl.mechanism,
  })
  if (errorCode === UNSUPPORTED_SASL_MECHANISM && mechanisms.length > 0)
    throw refused(`its mechanisms are ${mechanisms.join(', ')}.`)
  if (errorCode !== 0) throw refused('the listener does not use SASL.')

  const send = async (message: string): Promise<string> => {
    const response = await connection.send([saslAuthenticateApi, 0, 2], { authBytes: Buffer.from(message) })
    if (response.errorCode !== 0) throw refused(response.errorMessage ?? 'check the credentials.')
    return Buffer.from(response.authBytes).toString()
  }
  if (sasl.mechanism === 'OAUTHBEARER') {
    // A challenge reports a failure (RFC 7628, section 3.2.2).
    const challenge = await send(buildOAuthBearerMessage(await sasl.token()))
    if (challenge !== '') throw refused('the token is invalid or has expired.')
  } else if (sasl.mechanism === 'PLAIN') {
    await send(`\0${sasl.user}\0${sasl.password}`)
  } else {
    const scram = new ScramClient(createNodeHashing(), { ...sasl, mechanism: sasl.mechanism })
    await scram.prove(buildClientFirst(sasl.user, randomUUID()), send)
  }
}
