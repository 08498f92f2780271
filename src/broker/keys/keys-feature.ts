import { append, getKeys } from '../../protocol/keys/key-apis.ts'
import type { BrokerContext, BrokerFeature } from '../feature/broker-feature.ts'
import { handleAppend } from './append-flow.ts'
import { GetHandler } from './get-flow.ts'
import { KeyLookup } from './key-lookup.ts'
import type { KeyServices } from './key-requests.ts'

export type KeysFeature = BrokerFeature & Pick<KeyServices, 'indexes' | 'lookup'>

export function keysFeature(
  { environment, registry }: BrokerContext,
  parts: Pick<KeyServices, 'counters' | 'budget' | 'indexes'>,
): KeysFeature {
  const { indexes } = parts
  const lookup = new KeyLookup(environment)
  const services = { ...parts, environment, registry, lookup }
  const gets = new GetHandler(services)
  return {
    indexes,
    lookup,
    addHandlers(router) {
      router.handle(append, async ({ body, payload }) => ({
        body: await handleAppend(services, body, payload),
      }))
      router.handle(getKeys, ({ body, connection, response }) => gets.handle(body, connection, response))
    },
    memory: () => ({ key_indexes: indexes.budget }),
  }
}
