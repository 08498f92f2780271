// Puts the rows in front of every handler of the listener. An API without a row is refused (SEC-29).
import type { BrokerFlows } from '../../broker/broker-flows.ts'
import { apiVersionsApi } from '../../kafka-wire/apis/metadata.ts'
import { saslAuthenticateApi, saslHandshakeApi } from '../../kafka-wire/apis/sasl.ts'
import type { KafkaApi } from '../../kafka-wire/codec/api.ts'
import { errorOfWire } from '../../protocol/error-schema.ts'
import type { KafkaHandler } from '../serving/call.ts'
import { ADMIN_ROWS } from './admin-rows.ts'
import { DATA_ROWS } from './data-rows.ts'
import { GROUP_ROWS } from './group-rows.ts'
import { type Check, row } from './rows.ts'

/** These lead to the login. */
const OPEN: readonly KafkaApi[] = [apiVersionsApi, saslHandshakeApi, saslAuthenticateApi]

const TABLE: ReadonlyMap<KafkaApi, Check<KafkaApi>> = new Map([
  ...OPEN.map((api) => row(api, ({ serve }) => serve())),
  ...DATA_ROWS,
  ...ADMIN_ROWS,
  ...GROUP_ROWS,
])

export type KafkaGate = (api: KafkaApi, handler: KafkaHandler<KafkaApi>) => KafkaHandler<KafkaApi>

export function kafkaGate(broker: BrokerFlows): KafkaGate {
  const { authorizer } = broker.guard
  return (api, handler) => {
    const check = TABLE.get(api)
    return (call) => {
      const { request, version, connection } = call
      if (!authorizer.binds(connection.login)) return handler(call)
      const rights = authorizer.rightsOf(connection, 'kafka', api.name)
      if (check === undefined) throw errorOfWire(rights.refusalOfApi())
      const serve = (changes?: object): unknown =>
        handler({ ...call, rights, request: { ...(request as object), ...changes } })
      return check({ request, version, rights, broker, serve })
    }
  }
}
