// Puts the ACL check in front of every handler of the Kafka listener. Each API has a policy, which says what permission it needs and how to
// report a denial. Where ACLs apply, an API without a policy is denied, so that a forgotten one cannot bypass them (SEC-29).
import type { BrokerNode } from '../../broker/broker-node.ts'
import { apiVersionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
import { saslAuthenticateApi, saslHandshakeApi } from '../../formats/kafka-wire/apis/sasl.ts'
import type { KafkaApi } from '../../formats/kafka-wire/codec/api.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import type { QuotaClass } from '../../io/net/router.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { UNRESTRICTED } from '../../security/acl/permissions.ts'
import type { IncomingCallHandler, KafkaHandler } from '../serving/call.ts'
import { ADMIN_POLICIES } from './admin-policies.ts'
import { DATA_POLICIES } from './data-policies.ts'
import { GROUP_POLICIES } from './group-policies.ts'
import { authorizeRequest, type Policy } from './policy.ts'
import { SHARE_POLICIES } from './share-policies.ts'
import { TRANSACTION_POLICIES } from './transaction-policies.ts'

export const KAFKA_POLICIES: ReadonlyMap<KafkaApi, Policy> = new Map(
  [
    authorizeRequest(apiVersionsApi, ACTIONS.apiVersions),
    authorizeRequest(saslHandshakeApi, ACTIONS.authenticate),
    authorizeRequest(saslAuthenticateApi, ACTIONS.authenticate),
    ...DATA_POLICIES,
    ...ADMIN_POLICIES,
    ...GROUP_POLICIES,
    ...SHARE_POLICIES,
    ...TRANSACTION_POLICIES,
  ].map((policy) => [policy.api, policy]),
)

export function kafkaQuotaClass(api: KafkaApi): QuotaClass {
  return KAFKA_POLICIES.get(api)?.action.quota ?? 'request'
}

export type KafkaAuthorization = (api: KafkaApi, handler: KafkaHandler<KafkaApi>) => IncomingCallHandler

export function kafkaAuthorization(broker: BrokerNode): KafkaAuthorization {
  const { authorizer } = broker.guard
  return (api, handler) => {
    const policy = KAFKA_POLICIES.get(api)
    return (call) => {
      const { request, version, connection } = call
      if (!authorizer.needsAuthorization(connection.login))
        return handler({ ...call, permissions: UNRESTRICTED })
      const permissions = authorizer.permissionsFor(connection, 'kafka', api.name)
      if (policy === undefined) throw fromWireError(permissions.denyApi())
      const serve = (changes?: object): unknown =>
        handler({ ...call, permissions, request: { ...(request as object), ...changes } })
      return policy.authorize({
        request,
        version,
        check: (target) => policy.action.check(permissions, target),
        permissions,
        broker,
        serve,
      })
    }
  }
}
