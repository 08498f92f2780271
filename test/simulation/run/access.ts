// The users and rules of a locked cluster, and two intruders who try every broker while the faults strike.
import type { NewAcl } from '../../../src/client/admin/acl-admin.ts'
import type { Client } from '../../../src/client/client.ts'
import type { Auth } from '../../../src/client/common/auth.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { operatorToken } from '../../../src/server/security/operator-token.ts'
import { randomElement, randomExponential } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import { simulatedSecret } from '../../../src/testing/simulation/simulated-node.ts'
import { demand } from '../invariants/violation.ts'
import { sleep, TIMEOUT_MS } from './operator.ts'
import type { SideLoadOptions } from './side-load.ts'
import type { SimulationPlan } from './simulation-plan.ts'

const USERS = ['admin', 'writer', 'reader', 'guest', 'denied'] as const
type User = (typeof USERS)[number]

const RULES: readonly NewAcl[] = [
  { principal: 'User:admin', operation: 'all', resource: 'cluster' },
  { principal: 'User:admin', operation: 'all', resource: 'topic', name: '*' },
  { principal: 'User:writer', operation: 'write', resource: 'topic', name: 't', pattern: 'prefixed' },
  { principal: 'User:reader', operation: 'read', resource: 'topic', name: '*' },
  { principal: 'User:reader', operation: 'read', resource: 'group', name: 'workers' },
  { principal: 'User:admin', operation: 'all', resource: 'group', name: '*' },
  // The intruders see the topics, so that their requests get as far as the logs.
  { principal: 'User:guest', operation: 'describe', resource: 'topic', name: '*' },
  { principal: 'User:denied', operation: 'all', resource: 'topic', name: '*' },
  ...(['read', 'write', 'delete'] as const).map(
    (operation): NewAcl => ({
      principal: 'User:denied',
      operation,
      resource: 'topic',
      name: 't',
      pattern: 'prefixed',
      permission: 'deny',
    }),
  ),
]

const TRANSACTION_RULES: readonly NewAcl[] = [
  { principal: 'User:admin', operation: 'all', resource: 'transactional-id', name: '*' },
  { principal: 'User:admin', operation: 'read', resource: 'topic', name: OFFSETS_TOPIC },
]

/** The clocks of nodes may be years ahead. */
const FAR_FUTURE_MS = 1e14
const INTRUDER_THINK_MS = 500

export function accessSettings({ access }: SimulationPlan): Readonly<Record<string, string>> {
  return access === undefined ? {} : { login: 'required', authorizer: 'on' }
}

export function loginOf({ access }: SimulationPlan, user: User): { readonly auth: Auth | null } {
  return { auth: access === undefined ? null : { user, password: `password of ${user}` } }
}

/** The rules come first: then a broker that knows a user knows its rules too, however far it lags. */
export async function prepareAccess(cluster: SimulatedCluster, plan: SimulationPlan): Promise<void> {
  const { bytesPerSecond } = plan.access!
  const auth = { token: () => operatorToken(simulatedSecret(), FAR_FUTURE_MS) }
  const { client, clock } = cluster.client({ options: { auth } })
  const { acls, quotas, users } = client.admin
  const limit = { timeoutMs: TIMEOUT_MS }
  const steps = [
    () =>
      acls.add(
        (plan.transactions ?? plan.queues ?? plan.keys) === undefined
          ? RULES
          : [...RULES, ...TRANSACTION_RULES],
        limit,
      ),
    () => quotas.set({ user: 'writer' }, { producer_byte_rate: bytesPerSecond }, limit),
    () => quotas.set({ user: 'reader' }, { consumer_byte_rate: bytesPerSecond }, limit),
    ...USERS.map(
      (name) => () =>
        users.create({ name, password: `password of ${name}`, mechanisms: ['SCRAM-SHA-256'], ...limit }),
    ),
  ]
  for (const step of steps) {
    while (!['served', 'DUPLICATE_RESOURCE'].includes(await outcomeOf(step()))) await sleep(clock, 200)
  }
}

export async function intrude(options: SideLoadOptions): Promise<void> {
  const { cluster, plan, topic, isStopping, isCalm, onTrace, onMark } = options
  const random = options.random('intruders')
  const intruders = (['guest', 'denied'] as const).map((user) => ({
    user,
    ...cluster.client({ options: loginOf(plan, user) }),
  }))
  while (!isStopping() && !isCalm()) {
    const { user, client, clock } = randomElement(random, intruders)
    const [deed, attempt] = randomElement(random, Object.entries(DEEDS))
    const outcome = await outcomeOf(
      attempt(client, { topic: topic.name, partition: random.below(topic.partitions) }),
    )
    onTrace(`${user} ${deed}: ${outcome}`)
    onMark(`intruder ${outcome}`)
    demand(outcome !== 'served', 'SEC-38', () => `${user} could ${deed}`)
    demand(
      outcome !== 'SASL_AUTHENTICATION_FAILED',
      'SEC-38',
      () => `the right password of ${user} was refused`,
    )
    await sleep(clock, INTRUDER_THINK_MS * randomExponential(random))
  }
}

type Deed = (
  client: Client,
  place: { readonly topic: string; readonly partition: number },
) => Promise<unknown>

const timeoutMs = 1_000

const DEEDS: Readonly<Record<string, Deed>> = {
  write: async (client, place) => {
    const producer = client.producer({
      idempotence: false,
      deliveryTimeoutMs: timeoutMs,
      requestTimeoutMs: timeoutMs,
      maxBlockMs: timeoutMs,
    })
    try {
      await producer.send({ ...place, key: 'k', value: 'forged' })
    } finally {
      await producer.close()
    }
  },
  read: (client, place) => client.read({ ...place, from: 'beginning', readFrom: 'any', timeoutMs }),
  'delete records': ({ admin }, place) => admin.deleteRecords({ ...place, before: 'end', timeoutMs }),
  'delete the topic': ({ admin }, { topic }) => admin.deleteTopic(topic, { timeoutMs }),
  'add a rule': ({ admin }) =>
    admin.acls.add({ principal: 'User:*', operation: 'all', resource: 'cluster' }, { timeoutMs }),
}

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'served',
    (thrown: unknown) => toVltavaError(thrown).code,
  )
}
