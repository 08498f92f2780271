// Runs the commands of docs/operations/region-lost.md on real processes.
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import { text } from '../../src/client/browser.ts'
import type { Client } from '../../src/client/client.ts'
import { createClient } from '../../src/client/node.ts'
import { writeCertificates } from '../support/certificates.ts'
import { describeTopic } from './command.ts'
import { STEP_WAIT } from './numbered-stream.ts'
import { Regions, STANDBY } from './regions.ts'

const OLD = [1, 2, 3]
const ALL = [...OLD, STANDBY]
const TOPICS = ['orders', 'payments']
const TEST_TIMEOUT_MS = 240_000
const PAUSE_MS = 50

/** An application that writes each number to both topics in a transaction, and never restarts. */
class Shop {
  readonly acknowledged: number[] = []
  readonly client: Client
  readonly #done: Promise<void>
  #isStopped = false

  constructor(bootstrap: string) {
    this.client = createClient({ bootstrap, log: null })
    this.#done = this.#run()
    onTestFinished(() => {
      this.#isStopped = true
      return this.client.close({ timeoutMs: 0 })
    })
  }

  async progress(): Promise<void> {
    const target = this.acknowledged.length + 3
    await until('more transactions', async () => this.acknowledged.length >= target || null, STEP_WAIT)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#done
  }

  async read(topic: string): Promise<number[]> {
    const numbers: number[] = []
    for await (const { value } of this.client.topic(topic, { value: text() }).records({ follow: false }))
      numbers.push(Number(value))
    return numbers
  }

  async #run(): Promise<void> {
    for (let number = 0; !this.#isStopped; number++) {
      await this.client
        .transaction(async (tx) => {
          for (const topic of TOPICS) await tx.send({ topic, value: String(number) })
        })
        .then(
          () => this.acknowledged.push(number),
          // The application gives up a transaction that a failover interrupts.
          () => {},
        )
      await delay(PAUSE_MS)
    }
  }
}

/** Waits until each standby has a point with everything that is acknowledged now. */
async function untilPoints(client: Client): Promise<void> {
  const sinceMs = performance.now()
  await until(
    'a new point',
    async () => {
      const waitedMs = performance.now() - sinceMs
      const standbys = await client.admin.standbys.list()
      return (
        standbys.every(({ pointAgeMs }) => pointAgeMs !== null && pointAgeMs + PAUSE_MS < waitedMs) || null
      )
    },
    STEP_WAIT,
  )
}

function connect(regions: Regions, ids: readonly number[]): Client {
  const client = createClient({ bootstrap: ids.map((id) => regions.addressOf(id)).join(','), log: null })
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  return client
}

async function goBack(regions: Regions, client: Client): Promise<void> {
  await regions.follow(STANDBY, 'add-old')
  for (const id of OLD) await regions.follow(id, 'start-old')
  await untilPoints(client)
  expect((await regions.follow(STANDBY, 'wait')).match(/would lose the last/g)).toHaveLength(3)
  expect(await regions.follow(STANDBY, 'move')).toMatch(
    /Moving the replicas.*Moving the votes.*The cluster runs on nodes 1, 2 and 3\. Its standby is node 4\./s,
  )
  expect(await regions.follow(STANDBY, 'wait')).toContain('A recovery on node 4 would lose the last')
  await until(
    'no problem but the saved tails',
    async () => {
      const { problems } = await client.admin.cluster.health()
      return problems.every(({ code }) => code === 'log-tails-saved') || null
    },
    STEP_WAIT,
  )
}

it(
  'the runbook: two losses of the region under load, with deletions after the point -> every promised record is on the old nodes',
  async () => {
    const regions = await Regions.create()
    for (const id of OLD) regions.configure(id, OLD)
    regions.configure(STANDBY, ALL)
    await Promise.all(OLD.map((id) => regions.follow(id, 'start')))
    const client = connect(regions, ALL)
    const { admin } = client
    for (const name of TOPICS) await admin.createTopic({ name, partitions: 1 })
    await regions.vltava('standby add 4')
    await regions.follow(STANDBY, 'start')
    const shop = new Shop(ALL.map((id) => regions.addressOf(id)).join(','))
    const promised: number[] = []
    const jobs = Array.from({ length: 25 }, (_, i) => i)
    let recoveredAt = 0

    for (const topic of ['jobs-1', 'jobs-2']) {
      await admin.createTopic({ name: topic, partitions: 1 })
      await regions.vltava(`produce ${topic}`, `${jobs.join('\n')}\n`)
      await shop.progress()
      promised.push(...shop.acknowledged.slice(recoveredAt))
      await untilPoints(client)
      // The point stays where it is, so the recovery gives up the deletion and the next transactions.
      await regions.kill(STANDBY)
      await admin.deleteRecords({ topic, partition: 0, before: 15 })
      await shop.progress()
      await regions.kill(...OLD)
      await regions.follow(STANDBY, 'recover')
      recoveredAt = shop.acknowledged.length
      await regions.follow(STANDBY, 'start')
      await shop.progress()
      await goBack(regions, client)
      await shop.progress()
    }

    await shop.stop()
    promised.push(...shop.acknowledged.slice(recoveredAt))
    await regions.kill(STANDBY)
    for (const replica of OLD) {
      for (const topic of [...TOPICS, 'jobs-1', 'jobs-2'])
        await admin.electLeaders({ topic, election: { kind: 'replica', replica } })
      const orders = await shop.read('orders')
      expect(await shop.read('payments')).toEqual(orders)
      expect(orders.filter((number) => promised.includes(number))).toEqual(promised)
      expect([await shop.read('jobs-1'), await shop.read('jobs-2')]).toEqual([jobs, jobs])
    }
  },
  TEST_TIMEOUT_MS,
)

it(
  'the runbook: a drill, the loss of three nodes, and the way back -> whole transactions, and a running client writes on',
  async () => {
    const regions = await Regions.create()
    for (const id of OLD) regions.configure(id, OLD)
    regions.configure(STANDBY, ALL)
    await Promise.all(OLD.map((id) => regions.follow(id, 'start')))
    const admin = connect(regions, ALL)
    for (const name of TOPICS) await admin.admin.createTopic({ name, partitions: 1 })
    expect(await regions.attempt('standby add 3')).toEqual({
      code: 1,
      text: expect.stringMatching(/Node 3 votes in the controller quorum.*vltava quorum remove-voter 3/),
    })
    await regions.vltava('standby add 4')
    await regions.follow(STANDBY, 'start')
    const shop = new Shop(ALL.map((id) => regions.addressOf(id)).join(','))
    await shop.progress()
    await untilPoints(admin)

    // SBY-10
    await regions.follow(STANDBY, 'stop')
    expect(await regions.refusal(STANDBY, 'recover')).toMatch(
      /Nodes 1, 2, 3 still respond.*stop the old nodes first, or add --force/,
    )
    await regions.follow(STANDBY, 'drill')
    expect(await regions.follow(STANDBY, 'inspect')).toContain(shop.acknowledged.slice(0, 3).join('\n'))
    await shop.progress()
    await regions.vltava('cluster health --strict --wait 1m')

    const promised = [...shop.acknowledged]
    await untilPoints(admin)
    await regions.kill(...OLD)
    expect(await regions.follow(STANDBY, 'check')).toContain('A recovery on node 4 would lose the last')
    await regions.follow(STANDBY, 'stop')
    const mayBeLost = shop.acknowledged.length
    const before = regions.fingerprint(STANDBY)
    expect(await regions.follow(STANDBY, 'preview')).toMatch(
      /The consistent point is from.*Nothing was changed/s,
    )
    expect(regions.fingerprint(STANDBY)).toEqual(before)
    await regions.follow(STANDBY, 'recover')
    await regions.follow(STANDBY, 'start')
    await shop.progress()

    await goBack(regions, admin)
    await shop.progress()
    await shop.stop()
    await untilPoints(admin)

    const [partition] = (await describeTopic(regions.addressOf(1), 'orders')).partitions
    expect(partition!.isr.toSorted((a, b) => a - b)).toEqual(OLD)
    await regions.kill(STANDBY)
    const orders = await shop.read('orders')
    expect(await shop.read('payments')).toEqual(orders)
    expect(new Set(orders).size).toBe(orders.length)
    expect(orders).toEqual(expect.arrayContaining([...promised, ...shop.acknowledged.slice(mayBeLost)]))
  },
  TEST_TIMEOUT_MS,
)

it(
  'one node and a standby: the node is lost, and returns -> both have their old roles and all records',
  async () => {
    const regions = await Regions.create()
    regions.configure(1, [], { 'cluster.secret.file': null })
    regions.configure(STANDBY, [1, STANDBY])
    await regions.follow(1, 'start')
    await regions.vltava('topic create orders')
    await regions.vltava('produce orders', 'a\n')
    await regions.vltava('standby add 4')
    await regions.start(STANDBY).whenSaid('Node 1 has no cluster secret')
    await regions.stop(1)
    regions.configure(1, [])
    await regions.follow(1, 'start')
    const client = connect(regions, [1, STANDBY])
    await untilPoints(client)

    await regions.kill(1)
    for (const step of ['stop', 'recover', 'start']) await regions.follow(STANDBY, step)
    await regions.vltava('produce orders', 'b\n')
    await regions.vltava('standby add 1')
    await regions.follow(1, 'start-old')
    await untilPoints(client)
    expect(await regions.attempt('cluster move-to 1,7')).toEqual({
      code: 1,
      text: expect.stringContaining('Node 7 is not in the cluster, whose nodes are [1, 4]'),
    })
    const moved = await regions.vltava('cluster move-to 1 --json')
    expect(JSON.parse(moved.split('\n')[0]!)).toEqual({ nodeIds: [1], standbys: [4], partitions: 1 })
    await regions.vltava('cluster health --strict --wait 1m')
    await regions.kill(STANDBY)
    await regions.vltava('produce orders', 'c\n')
    expect(await regions.vltava('consume orders --exit-at-end')).toContain('a\nb\nc\n')
  },
  TEST_TIMEOUT_MS,
)

it(
  'a standby without a point -> the recovery is refused, and names --latest, which works',
  async () => {
    const regions = await Regions.create()
    regions.configure(1, [1])
    regions.configure(2, [1], { 'process.roles': 'broker' })
    regions.configure(STANDBY, [1, STANDBY])
    await Promise.all([1, 2].map((id) => regions.follow(id, 'start')))
    const { admin } = connect(regions, [1])
    await admin.createTopic({ name: 'orders', partitions: 2, replicationFactor: 1 })
    // A partition without a leader stops all points.
    await regions.kill(2)
    await admin.standbys.add({ nodeId: STANDBY })
    await regions.follow(STANDBY, 'start')
    await until('an obstacle', async () => (await admin.standbys.list())[0]!.obstacle, STEP_WAIT)
    await regions.follow(STANDBY, 'stop')
    await regions.kill(1)

    expect(await regions.refusal(STANDBY, 'recover')).toMatch(/Standby 4 has no consistent point.*--latest/)
    await regions.vltava(`cluster recover --data-dir ${regions.dataDirOf(STANDBY)} --latest --yes`)
    await regions.follow(STANDBY, 'start')
    await regions.vltava('produce orders', 'a\nb\n')
  },
  TEST_TIMEOUT_MS,
)

it.each([
  { name: 'login required', hasTls: false, settings: { login: 'required' } },
  { name: 'TLS with a private CA', hasTls: true, settings: { login: 'required' } },
])(
  'SBY-10: $name, and the old node runs -> the recovery is refused until it stops',
  async ({ hasTls, settings }) => {
    const regions = await Regions.create()
    const tls = hasTls ? writeCertificates(join(regions.root, 'tls')) : null
    regions.configure(1, [], { ...settings, ...tls?.settings })
    regions.configure(STANDBY, [1, STANDBY], { ...settings, ...tls?.settings })
    const credentials = `--cluster-secret-file ${regions.secretFile}${tls === null ? '' : ` --ca ${tls.caFile}`}`
    await regions.follow(1, 'start')
    await regions.vltava(`standby add 4 ${credentials}`)
    await regions.follow(STANDBY, 'start')
    await until(
      'a point',
      async () => /would lose the last/.exec(await regions.vltava(`standby status ${credentials}`)),
      STEP_WAIT,
    )
    await regions.follow(STANDBY, 'stop')

    expect(await regions.refusal(STANDBY, 'recover')).toMatch(/Node 1 still responds.*--force/)
    await regions.kill(1)
    expect(await regions.follow(STANDBY, 'recover')).toContain('Recovered.')
  },
  TEST_TIMEOUT_MS,
)
