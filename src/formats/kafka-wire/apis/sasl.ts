// The requests with which Kafka's clients authenticate a connection with SASL.
import { defineKafkaApi } from '../codec/api.ts'
import { array, bytes, int16, int64, nullable, string, UNREACHABLE_VERSION } from '../codec/types.ts'

export const saslHandshakeApi = defineKafkaApi({
  key: 17,
  name: 'SaslHandshake',
  versions: [0, 1],
  flexibleFrom: UNREACHABLE_VERSION,
  request: { mechanism: string() },
  response: { errorCode: int16(), mechanisms: array(string()) },
})

export const saslAuthenticateApi = defineKafkaApi({
  key: 36,
  name: 'SaslAuthenticate',
  versions: [0, 2],
  flexibleFrom: 2,
  request: { authBytes: bytes() },
  response: {
    errorCode: int16(),
    errorMessage: nullable(string()),
    authBytes: bytes(),
    sessionLifetimeMs: int64({ since: 1 }),
  },
})
