// Serves Kafka's FindCoordinator, for groups and for transactional ids. It creates the coordinators' internal topic on first use.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { FoundCoordinator } from '../../broker/cluster/coordinator-topic.ts'
import { findCoordinatorApi } from '../../formats/kafka-wire/apis/groups.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkTransactionalId } from '../../model/transactions.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { kafkaBroker } from '../serving/cluster-view.ts'
import { toGroupError } from '../serving/kafka-errors.ts'
import { type Policy, policy, splitAuthorized } from '../serving/policy.ts'

const GROUP_KEY_TYPE = 0
const TRANSACTION_KEY_TYPE = 1
const NO_NODE = { nodeId: -1, port: -1 } as const

export function addFindCoordinatorHandler(router: KafkaRouter): void {
  router.handle(findCoordinatorApi, findCoordinatorPolicy, findCoordinator)
}

const findCoordinatorPolicy: Policy<typeof findCoordinatorApi> = policy(
  ACTIONS.findCoordinator,
  async ({ request, version, check, permissions, serve }) => {
    const isGroup = request.keyType === GROUP_KEY_TYPE
    const [coordinatorKeys, denied] = splitAuthorized(
      version < 4 ? [request.key] : new Set(request.coordinatorKeys),
      (key) => (isGroup ? check(key) : ACTIONS.findTransactionCoordinator.check(permissions, key)),
      (key, error) => ({ key, ...NO_NODE, ...error }),
    )
    if (version < 4) return denied[0] ?? (await serve())
    const { coordinators = [] } = await serve({ coordinatorKeys })
    return { coordinators: [...coordinators, ...denied] }
  },
)

export async function findCoordinator({
  broker,
  request,
  version,
  connection,
}: KafkaCall<typeof findCoordinatorApi>): Promise<ResponseOf<typeof findCoordinatorApi>> {
  const find = async (key: string): Promise<ResponseOf<typeof findCoordinatorApi>> => {
    try {
      const found = await findByKey(broker, request.keyType, key)
      // If this broker has had no news from the cluster for too long (its lease has expired), it names the probable new leader.
      const brokerId = broker.lease.redirectFor(found) ?? found.brokerId
      const address = kafkaBroker(broker, connection, brokerId)
      if (address !== null) return address
      const { name } = connection.listener
      const fix =
        name === null ? '. Set its kafka.listener.port' : ` ${name}. Add that to its kafka.listeners`
      const subject = request.keyType === GROUP_KEY_TYPE ? 'group' : 'transactional id'
      const detail = `Broker ${brokerId} coordinates ${subject} ${key} and has no Kafka listener${fix}.`
      throw new VltavaError('COORDINATOR_NOT_AVAILABLE', detail)
    } catch (error) {
      // Retriable: the internal topic can be created once enough brokers have started.
      return {
        ...NO_NODE,
        ...toGroupError(error, { INVALID_REPLICATION_FACTOR: 'COORDINATOR_NOT_AVAILABLE' }),
      }
    }
  }
  if (version < 4) return find(request.key)
  const keys = [...new Set(request.coordinatorKeys)]
  return { coordinators: await Promise.all(keys.map(async (key) => ({ key, ...(await find(key)) }))) }
}

function findByKey(
  { groups, transactions }: BrokerNode,
  keyType: number,
  key: string,
): Promise<FoundCoordinator> {
  if (keyType === GROUP_KEY_TYPE) return groups.find(key, { create: true })
  if (keyType === TRANSACTION_KEY_TYPE) return transactions.find(checkTransactionalId(key), { create: true })
  throw new VltavaError(
    'INVALID_REQUEST',
    `A key type is 0 for any kind of group or 1 for a transactional id, got ${keyType}. Vltava has no share coordinator.`,
  )
}
