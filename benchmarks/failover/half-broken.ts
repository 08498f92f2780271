// Measures what a half-broken node costs. Each round has a new cluster of three processes with default settings, and one partition. Our
// producer and kafkajs each keep one record in flight.
import { Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import kafkajs from 'kafkajs'
import { createClient } from '../../dist/client/node.js'
import type { BenchmarkOptions } from '../benchmark.js'
import { median } from '../cluster.js'
import { CpuLimit } from '../scale/cpu-limit.js'
import { type BreakableCluster, type Fault, withBreakableCluster } from './breakable-cluster.js'

const TOPIC = 'half-broken'
const ROUNDS = 3
const WAIT_MAX_MS = 60_000
const SEND_PAUSE_MS = 10
/** Latency counts as normal from the first of this many writes in a row that are each this quick. */
const NORMAL_WRITES = 50
const NORMAL_MAX_MS = 200

type Figures = Record<string, number>

interface Scenario {
  readonly what: string
  readonly leads: boolean
  readonly isController: boolean
  readonly measure: (cluster: BreakableCluster, victim: number) => Promise<Figures | null>
}

const LEADER = { leads: true, isController: false }
const HANGS = writesUnder({ hangs: true })
const CLOSED = writesUnder({ isClosed: true })

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  leaderDiskHangs: { what: "the leader's disk hangs", ...LEADER, measure: HANGS },
  leaderAndControllerDiskHangs: {
    what: 'the disk of a leader that is the active controller hangs',
    leads: true,
    isController: true,
    measure: HANGS,
  },
  followerDiskHangs: { what: "a follower's disk hangs", leads: false, isController: false, measure: HANGS },
  controllerDiskHangs: {
    what: "the controller's disk hangs",
    leads: false,
    isController: true,
    measure: HANGS,
  },
  portClosed: { what: "the leader's port is closed", ...LEADER, measure: CLOSED },
  leaderAndControllerPortClosed: {
    what: 'the port of a leader that is the active controller is closed',
    leads: true,
    isController: true,
    measure: CLOSED,
  },
  fsync1s: { what: 'an fsync of the leader takes 1 s', ...LEADER, measure: writesUnder({ syncMs: 1_000 }) },
  fsync5s: { what: 'an fsync of the leader takes 5 s', ...LEADER, measure: writesUnder({ syncMs: 5_000 }) },
  starved: { what: 'the leader gets 1 % of a core', ...LEADER, measure: starve },
  closedToClients: { what: 'only clients cannot reach the leader', ...LEADER, measure: closeToClients },
}

export async function benchmarkHalfBroken({
  small,
  print,
}: BenchmarkOptions): Promise<Record<string, unknown>> {
  const results: Record<string, unknown> = {}
  for (const [name, scenario] of Object.entries(SCENARIOS).slice(0, small ? 1 : undefined)) {
    const rounds: Figures[] = []
    for (let i = 0; i < (small ? 1 : ROUNDS); i++) {
      const figures = await withBreakableCluster({}, async (cluster) =>
        scenario.measure(cluster, await prepareVictim(cluster, scenario)),
      )
      if (figures !== null) rounds.push(figures)
    }
    const texts = Object.keys(rounds[0] ?? {}).map((figure) => {
      const values = rounds.map((round) => Math.round(round[figure]!))
      return `${figure} ${median(values)} (${Math.min(...values)} to ${Math.max(...values)})`
    })
    print(`half broken, ${scenario.what}: ${texts.join(', ') || 'not measured, since it needs cgroups'}`)
    results[name] = rounds
  }
  return results
}

/** Creates the topic, so that the returned node has the roles of the scenario. */
async function prepareVictim(
  { client }: BreakableCluster,
  { leads, isController }: Scenario,
): Promise<number> {
  const { admin } = client
  await admin.cluster.health({ waitMs: WAIT_MAX_MS })
  const { leaderId } = await admin.quorum.describe()
  const [other, third] = [1, 2, 3].filter((id) => id !== leaderId) as [number, number]
  const victim = isController ? leaderId : other
  const leader = leads ? victim : third
  await admin.createTopic({ name: TOPIC })
  const replicas = [leader, ...[1, 2, 3].filter((id) => id !== leader)]
  await admin.reassignPartitions([{ topic: TOPIC, partition: 0, replicas }])
  await admin.electLeaders({ topic: TOPIC })
  return victim
}

/** Sends one record after another, and keeps the times. */
class Writer {
  readonly writes: { readonly startMs: number; readonly endMs: number }[] = []
  readonly #done: Promise<void>
  #isStopped = false

  constructor(send: () => Promise<unknown>) {
    this.#done = this.#run(send)
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.#done
  }

  longestMs(sinceMs: number): number {
    return Math.max(...this.writes.flatMap(({ startMs, endMs }) => (endMs > sinceMs ? endMs - startMs : [])))
  }

  /** When the last slow write after `sinceMs` ended; null unless enough quick ones have followed it. */
  normalFromMs(sinceMs: number): number | null {
    const slow = this.writes.findLastIndex(({ startMs, endMs }) => endMs - startMs > NORMAL_MAX_MS)
    const endMs = this.writes[slow]?.endMs ?? 0
    return endMs > sinceMs && this.writes.length - slow > NORMAL_WRITES ? endMs : null
  }

  /** A send that fails is repeated, and the repetitions count toward its time. */
  async #run(send: () => Promise<unknown>): Promise<void> {
    let startMs = performance.now()
    while (!this.#isStopped) {
      const [{ status }] = await Promise.allSettled([send()])
      if (status === 'fulfilled') this.writes.push({ startMs, endMs: performance.now() })
      await delay(SEND_PAUSE_MS)
      if (status === 'fulfilled') startMs = performance.now()
    }
  }
}

async function until(what: string, isTrue: () => boolean | Promise<boolean>): Promise<number> {
  const deadlineMs = performance.now() + WAIT_MAX_MS
  while (!(await isTrue())) {
    if (performance.now() > deadlineMs) throw new Error(`waited ${WAIT_MAX_MS} ms in vain for ${what}`)
    await delay(250)
  }
  return performance.now()
}

/** Resolves to the time at which a new client's health check has named the node with a matching code. */
function whenNamed({ processes }: BreakableCluster, victim: number, codes: RegExp): Promise<number> {
  const bootstrap = processes.nodes.flatMap(({ id, url }) => (id === victim ? [] : url)).join(',')
  return until(`health to name node ${victim}`, async () => {
    await using client = createClient({ bootstrap, log: null })
    const { problems } = await client.admin.cluster.health()
    return problems.some(
      ({ code, brokerId, subject }) => codes.test(code) && (subject?.nodeId ?? brokerId) === victim,
    )
  })
}

function writesUnder(fault: Fault): Scenario['measure'] {
  return async (cluster, victim) => {
    const kafka = new kafkajs.Kafka({
      brokers: cluster.processes.nodes.map(({ kafkaPort }) => `127.0.0.1:${kafkaPort}`),
      logLevel: kafkajs.logLevel.NOTHING,
    })
    const theirs = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
    await theirs.connect()
    const producer = cluster.client.producer()
    const writers = [
      new Writer(() => producer.send({ topic: TOPIC, value: 'x'.repeat(100) })),
      new Writer(() => theirs.send({ topic: TOPIC, messages: [{ value: 'x'.repeat(100) }] })),
    ] as const
    try {
      await until('the first writes', () => writers.every(({ writes }) => writes.length > 20))
      const faultMs = performance.now()
      cluster.inject(victim, fault)
      const [namedAtMs] = await Promise.all([
        whenNamed(cluster, victim, /^(disk-s|broker-links-down|broker-unreachable)/),
        until('quick writes', () => writers.every((writer) => writer.normalFromMs(faultMs) !== null)),
      ])
      return {
        longestWriteMs: writers[0].longestMs(faultMs),
        longestKafkajsWriteMs: writers[1].longestMs(faultMs),
        namedAfterMs: namedAtMs - faultMs,
        normalAfterMs: writers[0].normalFromMs(faultMs)! - faultMs,
      }
    } finally {
      cluster.inject(victim, {})
      await Promise.all(writers.map((writer) => writer.stop()))
      await theirs.disconnect()
    }
  }
}

async function starve(cluster: BreakableCluster, victim: number): Promise<Figures | null> {
  const limit = CpuLimit.create(cluster.processes.node(victim).process!.pid, 100_000)
  if (limit === null) return null
  const producer = cluster.client.producer()
  const writer = new Writer(() => producer.send({ topic: TOPIC, value: 'x'.repeat(100) }))
  try {
    await until('the first writes', () => writer.writes.length > 200)
    const faultMs = performance.now()
    limit.set(0.01)
    const namedAfterMs =
      (await whenNamed(cluster, victim, /^(cpu-starved|broker-down|broker-unreachable)/)) - faultMs
    return { namedAfterMs }
  } finally {
    limit.remove()
    await writer.stop()
  }
}

/** The clients of this process dial a port on which nothing listens, in place of the victim's. */
async function closeToClients(cluster: BreakableCluster, victim: number): Promise<Figures> {
  const connect = Reflect.get(Socket.prototype, 'connect')
  const { port } = cluster.processes.node(victim)
  Socket.prototype.connect = new Proxy(connect, {
    apply(call, socket, args: unknown[]) {
      const [options] = args.flat() as [{ port: number | string }]
      if (Number(options.port) === port) options.port = 1
      return Reflect.apply(call, socket, args)
    },
  })
  try {
    const faultMs = performance.now()
    return { namedAfterMs: (await whenNamed(cluster, victim, /^broker-unreachable/)) - faultMs }
  } finally {
    Socket.prototype.connect = connect
  }
}
