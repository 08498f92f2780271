import type { Client } from '../../../src/client/client.ts'
import { ClientLogin } from '../../../src/client/cluster/client-login.ts'
import { ScramClient } from '../../../src/client/common/scram-client.ts'
import { createClient } from '../../../src/client/node.ts'
import { buildClientFirst, buildOAuthBearerMessage } from '../../../src/core/security/sasl-messages.ts'
import { saslAuthenticateApi, saslHandshakeApi } from '../../../src/formats/kafka-wire/apis/security.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { openConnection } from '../../../src/io/net/open-connection.ts'
import { Router } from '../../../src/io/net/router.ts'
import { type Acl, CLUSTER_RESOURCE_NAME } from '../../../src/model/acls.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { operatorAuth } from '../../../src/testing/cluster/test-client.ts'
import { KafkaSocket } from '../../kafka/kafka-socket.ts'
import { Nodes } from '../../kafka/nodes.ts'

export const PASSWORD = 'a password of a test'
export const PATIENT = { timeoutMs: 120_000 } as const

/** A rule for all that begins with `shop.`. @param right such as `read topic` */
export function ruleOf(user: string, right: string, permission: Acl['permission'] = 'allow'): Acl {
  const [operation, resource] = right.split(' ') as [Acl['operation'], Acl['resource']]
  const rule = { principal: `User:${user}`, host: '*', operation, resource, permission }
  return resource === 'cluster'
    ? { ...rule, name: CLUSTER_RESOURCE_NAME, pattern: 'literal' }
    : { ...rule, name: 'shop.', pattern: 'prefixed' }
}

/** A bare connection of each protocol. */
export interface Doors {
  readonly native: Connection
  readonly kafka: KafkaSocket
  readonly router: Router
}

/** One node, or a controller and a broker, with the rules on. The groups `shop.billing` and `secret` have positions in both topics. */
export class RuledCluster {
  readonly nodes = new Nodes()
  controller!: NodeServer
  broker!: NodeServer
  root!: Client
  /** The ids of `shop.orders` and `secret`. */
  ordersId = ''
  secretId = ''

  async start({ isCombined = true, settings = {} } = {}): Promise<void> {
    const locked = {
      authorizer: 'on',
      'super.users': 'User:root',
      login: 'optional',
      'metrics.access': 'anyone',
      'offsets.topic.replication.factor': 1,
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 1,
      ...settings,
    }
    this.controller = await this.nodes.start({
      ...locked,
      ...(!isCombined && { 'process.roles': 'controller' }),
    })
    const voters = `1@127.0.0.1:${this.controller.port}`
    this.broker = isCombined
      ? this.controller
      : await this.nodes.start({
          ...locked,
          'node.id': 2,
          'process.roles': 'broker',
          'controller.quorum.voters': voters,
        })
    const auth = operatorAuth(new Uint8Array(32), this.nodes.environment.clock)
    this.root = createClient({ bootstrap: this.broker.url, auth })
    const { admin } = this.root
    this.ordersId = (
      await admin.createTopic({ name: 'shop.orders', replicationFactor: 1, partitions: 1 })
    ).topicId
    this.secretId = (await admin.createTopic({ name: 'secret', replicationFactor: 1, partitions: 1 })).topicId
    for (const group of ['shop.billing', 'secret'])
      await admin.groups.reset({ group, topics: ['shop.orders', 'secret'], to: 'beginning' })
  }

  async stop(): Promise<void> {
    await this.root.close()
    await this.nodes.stop()
  }

  /** Makes a user with these rights, and logs it in. */
  async user(user: string, rights: readonly string[]): Promise<Doors> {
    const { environment } = this.nodes
    const auth = { user, password: PASSWORD }
    await this.root.admin.users.create({ name: user, password: PASSWORD, iterations: 4_096 })
    if (rights.length > 0) await this.root.admin.acls.add(rights.map((right) => ruleOf(user, right)))
    const doors = await this.doors(this.broker, new ClientLogin(auth, environment, PATIENT.timeoutMs))
    await doors.kafka.call(saslHandshakeApi, 1, { mechanism: 'SCRAM-SHA-256' })
    await new ScramClient(environment.hashing, auth).prove(
      buildClientFirst(user, 'the-nonce-of-a-test'),
      async (text) => {
        const { authBytes } = await doors.kafka.call(saslAuthenticateApi, 1, { authBytes: Buffer.from(text) })
        return Buffer.from(authBytes).toString()
      },
    )
    return doors
  }

  async tokenDoors(token: string): Promise<Doors> {
    const { environment } = this.nodes
    const doors = await this.doors(this.broker, new ClientLogin({ token }, environment, PATIENT.timeoutMs))
    await doors.kafka.call(saslHandshakeApi, 1, { mechanism: 'OAUTHBEARER' })
    await doors.kafka.call(saslAuthenticateApi, 1, { authBytes: Buffer.from(buildOAuthBearerMessage(token)) })
    return doors
  }

  async doors({ url }: NodeServer, login?: ClientLogin): Promise<Doors> {
    const { environment, log } = this.nodes
    const router = new Router(log)
    const asClient = { software: 'test', clusterId: null, asPeer: null, logIn: await login?.prepare() }
    const { connection } = await openConnection({ ...environment, ...PATIENT, ...asClient, url, router })
    return { native: connection, router, kafka: await KafkaSocket.open(this.broker.kafka!) }
  }
}
