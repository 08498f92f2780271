// Serves Kafka's FindCoordinator, for groups and for transactional ids. It creates the coordinators' internal topic on first use.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { FoundCoordinator } from '../../broker/cluster/coordinator-topic.ts'
import type { findCoordinatorApi } from '../../formats/kafka-wire/apis/classic-groups.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkTransactionalId } from '../../model/transactions/transaction.ts'
import { kafkaBroker } from '../serving/brokers.ts'
import type { KafkaCall } from '../serving/call.ts'
import { toGroupError } from './group-errors.ts'

export const GROUP_KEY_TYPE = 0
const TRANSACTION_KEY_TYPE = 1

export async function findCoordinator(
  broker: BrokerNode,
  { request, version, connection }: KafkaCall<typeof findCoordinatorApi>,
): Promise<ResponseOf<typeof findCoordinatorApi>> {
  const find = async (key: string): Promise<ResponseOf<typeof findCoordinatorApi>> => {
    try {
      const found = await findByKey(broker, request.keyType, key)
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
        nodeId: -1,
        port: -1,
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
