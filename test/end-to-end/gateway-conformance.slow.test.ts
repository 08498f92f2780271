// The conformance suite of Durable Streams, without forks and subscriptions, against real gateways.
import { runConformanceTests } from '@durable-streams/server-conformance-tests'
import { afterAll, beforeAll, describe, expect, it, type RunnerTask, TestRunner } from 'vitest'
import type { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../src/cli/local/ports.ts'
import { createClient } from '../../src/client/node.ts'
import { destroyCluster, startCluster } from './command.ts'
import { type GatewayProcess, type RoundRobin, startGatewayProcess, startRoundRobin } from './gateways.ts'

const NOT_IMPLEMENTED = /^(Fork - |Reserved subscription APIs$)/
const TEST_COUNT = 250

// The suite reads `baseUrl` in each test.
const single = { baseUrl: '' }
const inTurn = { baseUrl: '' }
let cluster: LocalCluster
let gateways: readonly GatewayProcess[] = []
let proxy: RoundRobin

beforeAll(async () => {
  cluster = await startCluster('conformance', { brokers: 1 })
  const client = createClient({ bootstrap: cluster.bootstrap })
  for (const name of ['single', 'in-turn'])
    await client.admin.createTopic({ name, partitions: 2, keyIndex: true })
  await client.close()
  const args = [
    '-b',
    cluster.bootstrap,
    '--streams',
    'single',
    '--streams',
    'in-turn',
    '--long-poll',
    '1500ms',
  ]
  gateways = await Promise.all((await freePorts(2)).map((port) => startGatewayProcess(port, args)))
  proxy = await startRoundRobin(gateways.map(({ url }) => url))
  single.baseUrl = `${gateways[0]!.url}/v1/topics/single/streams`
  inTurn.baseUrl = `${proxy.url}/v1/topics/in-turn/streams`
})

afterAll(async () => {
  proxy?.close()
  for (const { child } of gateways) child.kill()
  await Promise.all(gateways.map(({ done }) => done))
  await destroyCluster(cluster)
})

const outcomesOf = (task: RunnerTask): readonly string[] =>
  task.type === 'suite' ? task.tasks.flatMap(outcomesOf) : [task.result?.state ?? task.mode]

// The suite mostly waits, so the two runs overlap.
describe.concurrent.for([
  { name: 'one gateway', options: single },
  { name: 'two gateways in turn', options: inTurn },
])('Durable Streams: $name', ({ options }) => {
  describe('in order', { concurrent: false, sequential: true }, () => {
    describe('the suite', () => {
      runConformanceTests(options)
      const { tasks } = TestRunner.getCurrentSuite()
      tasks.splice(0, tasks.length, ...tasks.filter(({ name }) => !NOT_IMPLEMENTED.test(name)))
    })

    it(`all ${TEST_COUNT} tests -> passed, and none skipped`, ({ task }) => {
      expect(outcomesOf(task.suite!.tasks[0]!)).toEqual(Array(TEST_COUNT).fill('pass'))
      if (options === inTurn) expect(Math.min(...proxy.counts)).toBeGreaterThan(TEST_COUNT)
    })
  })
})
